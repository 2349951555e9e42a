/** Decides whether a write is so large that it must be applied in slices: by its keys, or by the values that it reads. */
import { EMPTY, compareBytes } from '../base/bytes.ts';
import { CompareTarget, SortTarget } from '../gen/rpc.ts';
import type { RangeRequest, RequestOp, TxnRequest } from '../gen/rpc.ts';
import { POINTERS } from '../mvcc/key-index.ts';
import { END, liveScan, scanEnd } from '../mvcc/live-scan.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Command } from './command.ts';
import { rangeOf } from './range-of.ts';

/** Writes that touch more keys are applied in slices. Smaller ones take a few milliseconds at most. */
export const LARGE_WRITE_KEYS = 512;

/** Writes that read more of stored values are applied in slices, which lets a member drop their response. */
const LARGE_WRITE_BYTES = 4 << 20;
/** This many values fit into any member. Kubernetes' writes read one. */
export const FEW_VALUES = 3;

/** The weight of a key whose value is also read, because values may be large. */
const KEYS_PER_VALUE = 8;
/** A listed key counts once per this many bytes, so that a small write's lists stay below LARGE_WRITE_BYTES. */
const LISTED_KEY_BYTES = LARGE_WRITE_BYTES / LARGE_WRITE_KEYS;

/**
 * A range at an explicit revision scans the history of its interval, whose length is unknown beforehand, however few
 * keys are live now. So it exceeds any limit. That includes the current revision, because an earlier write in the same
 * txn makes it a past one.
 */
const KEYS_OF_HISTORY = Number.MAX_SAFE_INTEGER;

export function isLargeWrite(store: MvccStore, command: Command, keysMax: number): boolean {
  return (
    hasManyKeys(store, command, keysMax) ||
    (readValuesOf(command) > FEW_VALUES && readBytesOf(store, command) > LARGE_WRITE_BYTES)
  );
}

/** How many stored values the write may read, judged from the request alone. */
export function readValuesOf(command: Command): number {
  let values = 0;
  forEachRead(command, (read) => {
    if (read.rangeEnd.length === 0) values++;
    else values += read.limit > 0 && !isSortedByValue(read) ? read.limit : Infinity;
  });
  return values;
}

/**
 * Predicts the response of a write that reads only single keys at the current revision; undefined for any other. A
 * competing write may come first, so this counts every branch, and expects a value at least as large as the write's own.
 */
export function keyReadBytesOf(store: MvccStore, command: Command): number | undefined {
  const putBytes = putBytesOf(command);
  let bytes = 0;
  forEachRead(command, ({ key, rangeEnd, revision }) => {
    if (rangeEnd.length > 0 || revision > 0) bytes = Infinity;
    else bytes += Math.max(putBytes, POINTERS.find(store.reader, key)?.valueBytes ?? 0);
  });
  return bytes === Infinity ? undefined : bytes;
}

/** The txn's ranges that return only keys, in all branches. readValuesOf does not count them. */
export function keyListsOf(command: Command): RangeRequest[] {
  const lists: RangeRequest[] = [];
  if (command.kind === 'txn')
    forEachOp(
      command.request,
      ({ requestRange: range }) => range !== undefined && isKeyList(range) && lists.push(range),
    );
  return lists;
}

/** Judged without a scan, so a short list may have a few hundred keys more than LARGE_WRITE_KEYS. */
export function isShortList(store: MvccStore, { key, rangeEnd, revision }: RangeRequest): boolean {
  return revision <= 0 && !store.isAbove(key, scanEnd(key, rangeEnd), LARGE_WRITE_KEYS);
}

function isKeyList(range: RangeRequest): boolean {
  return range.keysOnly && !range.countOnly && range.rangeEnd.length > 0 && !isSortedByValue(range);
}

/** The number of puts with `ignore_value`, in all branches. */
export function keptValuesOf(command: Command): number {
  let values = 0;
  if (command.kind === 'txn')
    forEachOp(command.request, ({ requestPut: put }) => (values += put?.ignoreValue === true ? 1 : 0));
  return values;
}

/** Such a range holds all values of its interval, whatever its limit. */
export function isSortedByValue({ sortTarget }: RangeRequest): boolean {
  return sortTarget === SortTarget.VALUE;
}

/** An upper bound, for a write with few keys. Each read may also see the values that the txn has put. */
function readBytesOf(store: MvccStore, command: Command): number {
  const { reader, currentRev } = store;
  const storedBytesOf = (key: Uint8Array, revision: number): number => store.versionAt(key, revision)?.valueBytes ?? 0;
  const putBytes = putBytesOf(command);
  let bytes = 0;
  forEachRead(command, ({ key, rangeEnd, revision }) => {
    bytes += putBytes;
    if (revision > 0) return void (bytes += storedBytesOf(key, Math.min(revision, currentRev)));
    const scan = liveScan(reader, key, scanEnd(key, rangeEnd), currentRev, currentRev);
    while (scan.advance() !== END) bytes += scan.key.length + scan.version().valueBytes;
    scan.close();
  });
  return bytes;
}

function putBytesOf(command: Command): number {
  let bytes = command.kind === 'put' ? command.request.value.length : 0;
  if (command.kind === 'txn') forEachOp(command.request, ({ requestPut: put }) => (bytes += put?.value.length ?? 0));
  return bytes;
}

/** Visits what the write returns, compares or keeps of stored keys, in all branches. */
function forEachRead(command: Command, visit: (read: RangeRequest) => void): void {
  if (command.kind === 'put' && command.request.prevKv) visit(rangeOf(command.request.key, EMPTY));
  if (command.kind === 'deleteRange' && command.request.prevKv)
    visit(rangeOf(command.request.key, command.request.rangeEnd));
  if (command.kind !== 'txn') return;
  const visitCompares = ({ compare }: TxnRequest): void => {
    for (const { key, rangeEnd, target } of compare) {
      if (rangeEnd.length > 0 || target === CompareTarget.VALUE) visit(rangeOf(key, rangeEnd));
    }
  };
  visitCompares(command.request);
  forEachOp(
    command.request,
    ({ requestPut: put, requestDeleteRange: deletion, requestRange: range, requestTxn: txn }) => {
      if (put !== undefined && (put.prevKv || put.ignoreValue)) visit(rangeOf(put.key, EMPTY));
      if (deletion?.prevKv === true) visit(rangeOf(deletion.key, deletion.rangeEnd));
      if (range !== undefined && !range.countOnly && !isKeyList(range)) visit(range);
      if (txn !== undefined) visitCompares(txn);
    },
  );
}

/** Visits the operations of all branches, and those of nested txns. */
function forEachOp({ success, failure }: TxnRequest, visit: (op: RequestOp) => unknown): void {
  for (const ops of [success, failure]) {
    for (const op of ops) {
      visit(op);
      if (op.requestTxn !== undefined) forEachOp(op.requestTxn, visit);
    }
  }
}

function hasManyKeys(store: MvccStore, command: Command, keysMax: number): boolean {
  switch (command.kind) {
    case 'deleteRange': {
      const { key, rangeEnd, prevKv } = command.request;
      if (rangeEnd.length === 0) return false;
      return new WriteSize(store, keysMax).addRange(key, rangeEnd, prevKv).isLarge;
    }
    case 'txn':
      return new WriteSize(store, keysMax).addTxn(command.request).isLarge;
    case 'leaseRevoke':
      return store.keysOf(command.request.ID, keysMax + 1).length > keysMax;
    default:
      return false;
  }
}

/** Counts the keys that a write touches, and stops at the limit. */
class WriteSize {
  readonly #store: MvccStore;
  #keysLeft: number;

  constructor(store: MvccStore, keysMax: number) {
    this.#store = store;
    this.#keysLeft = keysMax;
  }

  get isLarge(): boolean {
    return this.#keysLeft < 0;
  }

  addRange(key: Uint8Array, rangeEnd: Uint8Array, readsValues: boolean): this {
    if (rangeEnd.length === 0) {
      this.#keysLeft--;
    } else if (!this.isLarge) {
      const weight = readsValues ? KEYS_PER_VALUE : 1;
      const keysMax = Math.floor(this.#keysLeft / weight);
      this.#keysLeft -= weight * this.#store.countUpTo(key, scanEnd(key, rangeEnd), keysMax);
    }
    return this;
  }

  /** Counts both branches, because the comparisons have not been evaluated yet. */
  addTxn({ compare, success, failure }: TxnRequest): this {
    for (const { key, rangeEnd } of compare) this.addRange(key, rangeEnd, true);
    for (const op of success) this.#addOperation(op);
    for (const op of failure) this.#addOperation(op);
    return this;
  }

  #addRead(range: RangeRequest): void {
    const { key, rangeEnd, revision, countOnly, keysOnly } = range;
    if (revision > 0 && rangeEnd.length > 0) this.#keysLeft -= KEYS_OF_HISTORY;
    else if (isKeyList(range)) this.#addKeyList(range);
    else this.addRange(key, rangeEnd, !countOnly && !keysOnly);
  }

  /** One scan finds both the number and the size of the keys. */
  #addKeyList({ key, rangeEnd }: RangeRequest): void {
    const end = scanEnd(key, rangeEnd);
    const cursor = this.#store.reader.cursor('cur');
    for (let found = cursor.seek(key); found && !this.isLarge; found = cursor.next()) {
      const listed = cursor.key;
      if (end !== undefined && compareBytes(listed, end) >= 0) break;
      this.#keysLeft -= Math.ceil(listed.length / LISTED_KEY_BYTES);
    }
    cursor.close();
  }

  #addOperation({ requestRange: range, requestDeleteRange: deletes, requestTxn: txn }: RequestOp): void {
    if (txn !== undefined) this.addTxn(txn);
    else if (deletes !== undefined) this.addRange(deletes.key, deletes.rangeEnd, deletes.prevKv);
    else if (range !== undefined) this.#addRead(range);
    else this.#keysLeft--;
  }
}
