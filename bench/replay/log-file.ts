/** Stores log entries in a file, each after its length. */
import { readFileSync, writeFileSync } from 'node:fs';

const LENGTH_BYTES = 4;

export function writeEntries(path: string, entries: readonly Uint8Array[]): void {
  const parts = entries.flatMap((entry) => {
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32LE(entry.length);
    return [length, entry];
  });
  writeFileSync(path, Buffer.concat(parts));
}

export function readEntries(path: string): Uint8Array[] {
  const file = readFileSync(path);
  const entries: Uint8Array[] = [];
  for (let at = 0; at < file.length;) {
    const length = file.readUInt32LE(at);
    entries.push(new Uint8Array(file.buffer, file.byteOffset + at + LENGTH_BYTES, length));
    at += LENGTH_BYTES + length;
  }
  return entries;
}
