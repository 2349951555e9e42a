/** CRC-32C (Castagnoli), the checksum of etcd's WAL, snapshot files and HashKV. */

const POLYNOMIAL = 0x82f63b78;
/** Bytes per iteration. Each has its own table, so the lookups do not depend on each other. */
const BLOCK_BYTES = 16;
/** Below this length, creating a DataView costs more than it saves. */
export const VIEWED_BYTES_MIN = 128;

/**
 * The 256 entries from k * 0x100 on are the table for the byte k positions before the end of a block. All tables share
 * one array, which each function first copies to a local constant, because V8 rechecks every array and every
 * bundle-level variable at each use.
 */
const TABLES = makeTables();

function makeTables(): Int32Array {
  const tables = new Int32Array(BLOCK_BYTES * 0x100);
  for (let i = 0; i < 0x100; i++) {
    let crc = i;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[i] = crc;
  }
  for (let i = 0x100; i < tables.length; i++) {
    const crc = tables[i - 0x100] as number;
    tables[i] = (crc >>> 8) ^ (tables[crc & 0xff] as number);
  }
  return tables;
}

/**
 * Continues `crc` (0 at the start, or a value returned before) over `bytes`. Feeding parts one after the other gives the
 * checksum of their concatenation.
 */
export function crc32c(crc: number, bytes: Uint8Array): number {
  return crc32cRange(crc, bytes, 0, bytes.length);
}

/** As crc32c, over `bytes` from `start` up to `end`: saves the view where checksums are many and short. */
export function crc32cRange(crc: number, bytes: Uint8Array, start: number, end: number): number {
  if (end - start >= VIEWED_BYTES_MIN) {
    return crc32cOfView(crc, new DataView(bytes.buffer, bytes.byteOffset, bytes.length), start, end);
  }
  const t = TABLES;
  let c = ~crc;
  let i = start;
  for (; i < end - 7; i += 8) {
    c ^=
      (bytes[i] as number) |
      ((bytes[i + 1] as number) << 8) |
      ((bytes[i + 2] as number) << 16) |
      ((bytes[i + 3] as number) << 24);
    c =
      (t[0x700 + (c & 0xff)] as number) ^
      (t[0x600 + ((c >>> 8) & 0xff)] as number) ^
      (t[0x500 + ((c >>> 16) & 0xff)] as number) ^
      (t[0x400 + (c >>> 24)] as number) ^
      (t[0x300 + (bytes[i + 4] as number)] as number) ^
      (t[0x200 + (bytes[i + 5] as number)] as number) ^
      (t[0x100 + (bytes[i + 6] as number)] as number) ^
      (t[bytes[i + 7] as number] as number);
  }
  for (; i < end; i++) c = (c >>> 8) ^ (t[(c ^ (bytes[i] as number)) & 0xff] as number);
  return ~c >>> 0;
}

/** As crc32cRange, and fastest if the caller already has a DataView. Reads four bytes at a time, at any alignment. */
export function crc32cOfView(crc: number, view: DataView, start: number, end: number): number {
  const t = TABLES;
  let c = ~crc;
  let i = start;
  for (; i < end - 15; i += 16) {
    const w0 = c ^ view.getInt32(i, true);
    const w1 = view.getInt32(i + 4, true);
    const w2 = view.getInt32(i + 8, true);
    const w3 = view.getInt32(i + 12, true);
    // The first twelve lookups do not depend on the previous block's CRC. The parentheses preserve that.
    c =
      (t[0xb00 + (w1 & 0xff)] as number) ^
      (t[0xa00 + ((w1 >>> 8) & 0xff)] as number) ^
      (t[0x900 + ((w1 >>> 16) & 0xff)] as number) ^
      (t[0x800 + (w1 >>> 24)] as number) ^
      (t[0x700 + (w2 & 0xff)] as number) ^
      (t[0x600 + ((w2 >>> 8) & 0xff)] as number) ^
      (t[0x500 + ((w2 >>> 16) & 0xff)] as number) ^
      (t[0x400 + (w2 >>> 24)] as number) ^
      (t[0x300 + (w3 & 0xff)] as number) ^
      (t[0x200 + ((w3 >>> 8) & 0xff)] as number) ^
      (t[0x100 + ((w3 >>> 16) & 0xff)] as number) ^
      (t[w3 >>> 24] as number) ^
      ((t[0xf00 + (w0 & 0xff)] as number) ^
        (t[0xe00 + ((w0 >>> 8) & 0xff)] as number) ^
        (t[0xd00 + ((w0 >>> 16) & 0xff)] as number) ^
        (t[0xc00 + (w0 >>> 24)] as number));
  }
  for (; i < end; i++) c = (c >>> 8) ^ (t[(c ^ view.getUint8(i)) & 0xff] as number);
  return ~c >>> 0;
}
