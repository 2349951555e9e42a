/** Finds the bytes that a member's files use, and damages them. It parses the files by itself, for quorate and for etcd. */
import { closeSync, openSync, readFileSync, readSync, readdirSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';

export const PAGE_BYTES = 4096;

export interface Extent {
  readonly path: string;
  readonly offset: number;
  readonly length: number;
}

export interface Page extends Extent {
  readonly kind: 'meta' | 'older meta' | 'branch' | 'leaf' | 'value';
  /** Empty for the meta pages, the list of tables and the free list. */
  readonly table: string;
  readonly bytes: Buffer;
}

export const databasePath = (dataDir: string): string => join(dataDir, 'member', 'snap', DATABASE_FILE);

/** The pages that the newest commit of an LMDB file uses. A large value counts as one. */
export function lmdbPages(path: string): Page[] {
  const file = readFileSync(path);
  const u64 = (at: number): number => Number(file.readBigUInt64LE(at));
  const pages: Page[] = [];
  const add = (kind: Page['kind'], table: string, offset: number, length = PAGE_BYTES): void =>
    void pages.push({ path, kind, table, offset, length, bytes: file.subarray(offset, offset + length) });
  const walk = (number: number, table: string): void => {
    if (number >= 2 ** 48) return;
    const page = number * PAGE_BYTES;
    const isBranch = (file.readUInt16LE(page + 18) & 1) !== 0;
    add(isBranch ? 'branch' : 'leaf', table, page);
    for (let at = 0; at < file.readUInt16LE(page + 20) / 2; at++) {
      const node = page + 24 + file.readUInt16LE(page + 24 + 2 * at);
      const [flags, data] = [file.readUInt16LE(node + 4), node + 8 + file.readUInt16LE(node + 6)];
      if (isBranch) walk(file.readUIntLE(node, 6), table);
      else if (flags === 1) add('value', table, u64(data) * PAGE_BYTES, 24 + file.readUInt32LE(node));
      else if (flags === 2) walk(u64(data + 40), file.toString('latin1', node + 8, data - 1));
    }
  };
  const meta = u64(152) > u64(PAGE_BYTES + 152) ? 0 : PAGE_BYTES;
  add('meta', '', meta, 160);
  add('older meta', '', PAGE_BYTES - meta, 160);
  walk(u64(meta + 136), '');
  walk(u64(meta + 88), '');
  return pages;
}

/** The same for etcd's bbolt file. */
export function boltPages(path: string): Extent[] {
  const file = readFileSync(path);
  const u64 = (at: number): number => Number(file.readBigUInt64LE(at));
  const pages = [0, PAGE_BYTES].map((offset) => ({ path, offset, length: 80 }));
  const walk = (number: number): void => {
    const page = number * PAGE_BYTES;
    pages.push({ path, offset: page, length: (1 + file.readUInt32LE(page + 12)) * PAGE_BYTES });
    for (let at = 0; at < file.readUInt16LE(page + 10); at++) {
      const node = page + 16 + 16 * at;
      const bucket = (): number => u64(node + file.readUInt32LE(node + 4) + file.readUInt32LE(node + 8));
      if ((file.readUInt16LE(page + 8) & 1) !== 0) walk(u64(node + 8));
      else if (file.readUInt32LE(node) === 1 && bucket() !== 0) walk(bucket());
    }
  };
  walk(u64((u64(64) > u64(PAGE_BYTES + 64) ? 0 : PAGE_BYTES) + 32));
  return pages;
}

export interface WalRecord extends Extent {
  /** 2 is an entry. 4 is a crc record, with which quorate begins a group. */
  readonly type: number;
}

export function walRecords(dataDir: string): WalRecord[] {
  const dir = join(dataDir, 'member', 'wal');
  const names = readdirSync(dir).filter((name) => name.endsWith('.wal'));
  return names.sort().flatMap((name) => {
    const path = join(dir, name);
    const [fd, head, records] = [openSync(path, 'r'), Buffer.alloc(10), [] as WalRecord[]];
    for (let offset = 0; readSync(fd, head, 0, 10, offset) === 10 && head.readUInt32LE(0) !== 0;) {
      const length = 8 + Math.ceil(head.readUInt32LE(0) / 8) * 8;
      records.push({ path, offset, length, type: head.readUInt8(9) });
      offset += length;
    }
    closeSync(fd);
    return records;
  });
}

export function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const fd = openSync(path, 'r+');
  writeSync(fd, bytes, 0, bytes.length, offset);
  closeSync(fd);
}

export function flipBit(path: string, offset: number, bit = 0): void {
  const [fd, byte] = [openSync(path, 'r'), Buffer.alloc(1)];
  readSync(fd, byte, 0, 1, offset);
  closeSync(fd);
  overwrite(path, offset, Uint8Array.of(byte.readUInt8(0) ^ (1 << bit)));
}

export const blockStart = (offset: number): number => offset - (offset % PAGE_BYTES);

export function zeroBlock(path: string, offset: number): void {
  overwrite(path, blockStart(offset), new Uint8Array(PAGE_BYTES));
}
