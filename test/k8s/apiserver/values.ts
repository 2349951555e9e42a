/** Each value is unique, and contains the time at which it was sent. */
const HEAD = /^sent ([\d.]+) #(\d+) /;

let written = 0;

export function newValue(lengthBytes: number): string {
  return `sent ${performance.now().toFixed(3)} #${++written} `.padEnd(lengthBytes, 'k8s-protobuf-');
}

/** The send time as a performance.now() value. Undefined unless newValue() created the value. */
export function sentMsOf(value: string): number | undefined {
  const sent = HEAD.exec(value)?.[1];
  return sent === undefined ? undefined : Number(sent);
}
