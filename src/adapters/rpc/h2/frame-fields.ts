/** Helpers for parsing frame payloads. */
import { ConnectionError, ErrorCode, protocolError } from './protocol.ts';

export function frameSizeError(what: string, bytes: number): ConnectionError {
  return new ConnectionError(ErrorCode.FrameSizeError, `${what} of ${bytes} bytes`);
}

/** Returns the padding length of a padded frame, which is the first byte of its payload. */
export function paddingOf(buf: Buffer, start: number, end: number): number {
  if (start === end) throw frameSizeError('a padded frame', 0);
  const padding = buf[start] as number;
  if (padding >= end - start) throw protocolError('padding longer than its frame');
  return padding;
}

/** Reads the stream dependency of a PRIORITY or HEADERS frame. */
export function dependencyAt(buf: Buffer, at: number): number {
  return buf.readUInt32BE(at) & 0x7fff_ffff;
}
