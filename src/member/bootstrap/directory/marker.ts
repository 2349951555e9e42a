/** The interfaces of a marker: a small file in `member/` that records one fact. markers.ts lists them. */

export interface Marker<T> {
  /** undefined if the file does not exist, or holds nothing usable. A failed read throws the system's error. */
  read(): T | undefined;
  write(value: T): void;
  remove(): void;
}

export interface MarkerCodec<T> {
  encode(value: T): string;
  /** Never throws. Malformed text decodes to the value that is safe to act on. */
  decode(text: string, path: string): T | undefined;
}
