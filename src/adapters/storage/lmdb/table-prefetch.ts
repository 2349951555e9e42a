/**
 * Reads tables of a data file into the page cache, in libuv's thread pool. LMDB reads through a memory map, so each
 * uncached page would block the event loop for a disk read.
 *
 * Nothing that is read here is used as data. The walk may therefore continue while commits reuse the pages.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { getUint64LE } from '#core/base/bytes.ts';
import type { Table } from '#core/mvcc/backend.ts';
import { readNewestCommit } from './meta-pages.ts';
import { DB_ROOT } from './page-format.ts';
import {
  LARGE_VALUE_START,
  childPage,
  isBranchPage,
  isLargeValue,
  keyLength,
  keyStart,
  nodeAt,
  nodeCount,
  tableNameIn,
  valueLength,
  valuePage,
} from './tree-pages.ts';

/** A cloud disk counts a request of up to this size as one operation. */
export const READ_BYTES_MAX: number = 256 * 1024;
/** Reading over a gap of up to this size costs less than another request. */
const GAP_BYTES_MAX = 64 * 1024;
/** Leaves threads of the pool for the WAL. */
const CONCURRENT_READS = 3;

export interface PrefetchStep {
  readonly tables: readonly Table[];
  /** Whether to read the values in overflow pages too, or only the trees. */
  readonly withValues: boolean;
}

/** Runs the steps in order, until `bytesMax` are read. Resolves to the bytes read. An error only ends the prefetch. */
export async function prefetchTables(
  path: string,
  steps: readonly PrefetchStep[],
  bytesMax: number,
  signal?: AbortSignal,
): Promise<number> {
  let file: FileHandle | undefined;
  let prefetch: Prefetch | undefined;
  try {
    file = await open(path, 'r');
    const { pageBytes, mainRoot } = readNewestCommit(file.fd);
    prefetch = new Prefetch(file, pageBytes, bytesMax, signal);
    await prefetch.run(mainRoot, steps);
  } catch {
    // A missing or damaged file is reported when it is opened.
  }
  await file?.close();
  return prefetch?.bytesRead ?? 0;
}

type NodeVisitor = (bytes: Uint8Array, node: number) => void;

class Prefetch {
  bytesRead = 0;
  readonly #file: FileHandle;
  readonly #pageBytes: number;
  readonly #bytesMax: number;
  readonly #signal: AbortSignal | undefined;

  constructor(file: FileHandle, pageBytes: number, bytesMax: number, signal: AbortSignal | undefined) {
    this.#file = file;
    this.#pageBytes = pageBytes;
    this.#bytesMax = bytesMax;
    this.#signal = signal;
  }

  async run(mainRoot: number, steps: readonly PrefetchStep[]): Promise<void> {
    const roots = new Map<string, number>();
    await this.#walk([mainRoot], (bytes, node) => {
      const record = keyStart(node) + keyLength(bytes, node);
      const root = getUint64LE(bytes, record + DB_ROOT);
      // The root of an empty table has all bits set.
      if (Number.isSafeInteger(root)) roots.set(tableNameIn(bytes.subarray(keyStart(node), record)), root);
    });
    for (const { tables, withValues } of steps) {
      const valuePages: number[] = [];
      const addValue: NodeVisitor = (bytes, node) => {
        if (!withValues || !isLargeValue(bytes, node)) return;
        const count = Math.ceil((LARGE_VALUE_START + valueLength(bytes, node)) / this.#pageBytes);
        const left = this.#bytesMax / this.#pageBytes - valuePages.length;
        for (let page = 0; page < Math.min(count, left); page++) valuePages.push(valuePage(bytes, node) + page);
      };
      await this.#walk(
        tables.flatMap((table) => roots.get(table) ?? []),
        addValue,
      );
      await this.#read(valuePages, () => {});
    }
  }

  /** Reads trees level by level, so that nearby pages share a request. */
  async #walk(roots: readonly number[], onLeafNode: NodeVisitor): Promise<void> {
    for (let level = roots; level.length > 0;) {
      const children: number[] = [];
      await this.#read(level, (bytes, start) => {
        const isBranch = isBranchPage(bytes, start);
        for (let index = 0; index < nodeCount(bytes, start); index++) {
          const node = nodeAt(bytes, start, index);
          if (isBranch) children.push(childPage(bytes, node));
          else onLeafNode(bytes, node);
        }
      });
      level = children;
    }
  }

  async #read(pages: readonly number[], onPage: (bytes: Uint8Array, start: number) => void): Promise<void> {
    const pageBytes = this.#pageBytes;
    const groups = nearbyPages(Float64Array.from(pages).sort(), pageBytes);
    const readGroups = async (): Promise<void> => {
      const buffer = new Uint8Array(READ_BYTES_MAX);
      for (const group of groups) {
        if (this.bytesRead >= this.#bytesMax || this.#signal?.aborted === true) return;
        const first = group[0] as number;
        const length = ((group.at(-1) as number) + 1 - first) * pageBytes;
        this.bytesRead += length;
        await this.#file.read(buffer, 0, length, first * pageBytes);
        for (const page of group) onPage(buffer, (page - first) * pageBytes);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_READS }, readGroups));
  }
}

/** Divides sorted page numbers into groups that one request can read. */
export function* nearbyPages(pages: Float64Array, pageBytes: number): Generator<Float64Array> {
  let start = 0;
  for (let at = 1; at <= pages.length; at++) {
    const page = pages[at] ?? Infinity;
    const isNear = (page - (pages[at - 1] as number)) * pageBytes <= GAP_BYTES_MAX;
    if (isNear && (page + 1 - (pages[start] as number)) * pageBytes <= READ_BYTES_MAX) continue;
    yield pages.subarray(start, at);
    start = at;
  }
}
