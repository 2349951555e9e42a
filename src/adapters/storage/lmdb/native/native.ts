/**
 * The native layer of the lmdb package, typed: what its own JavaScript layer is built on. That layer cannot make one
 * transaction of what is prepared over several event-loop iterations, and costs two to four times as much per seek and
 * row (docs/internals/adr/0002-lmdb-native-layer.md). This is the only file that knows the calling convention:
 *
 * - A key is passed, and comes back, in one buffer shared by all calls of a thread; a value comes back in another. Both
 *   are overwritten by the next read, of whatever table and transaction.
 * - Objects are passed by the address of their native half, as a number.
 *
 * Sizes are bytes. A negative result is an LMDB error code, or a negated errno.
 */
import { messageOf } from '#core/base/thrown.ts';
import { compareBytesAt } from '#core/base/bytes.ts';
import { copyRange } from '#core/base/slab.ts';
import type { ValueVisitor } from '#core/mvcc/backend.ts';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import { loadAddon } from './addon.ts';

export interface NativeEnv {
  readonly address: number;
  open(options: NativeEnvOptions, flags: number, jsFlags: number): void;
  close(): void;
  beginTxn(flags: number): void;
  /** Syncs. False: there was nothing to commit. */
  commitTxn(): boolean;
  abortTxn(): void;
  /**
   * Runs write instructions (see write-instructions.ts) as one transaction on a thread of libuv's pool. `done` is called
   * on this thread, with 0 once the transaction is durable, else with an error code; then nothing of it was applied.
   */
  startWriting(instructions: number, done: (status: number) => void): void;
  /** Statistics of the table that names the others. */
  stat(): NativeStat;
  /** Statistics of the table of free pages. */
  freeStat(): NativeStat;
  info(): { lastPageNumber: number; lastTxnId: number; mapSize: number };
}

export interface NativeEnvOptions {
  path: string;
  keyBytes: Uint8Array;
  maxDbs: number;
  maxReaders: number;
  mapSize: number;
  permissionsMode: number;
}

export interface NativeStat {
  pageSize: number;
  entryCount: number;
  treeBranchPageCount: number;
  treeLeafPageCount: number;
  overflowPages: number;
}

/** A named database. */
export interface NativeDbi {
  readonly address: number;
  readonly dbi: number;
  stat(): NativeStat;
  /** Deletes it, in the write transaction of its environment. */
}

/** A read transaction. */
export interface NativeTxn {
  readonly address: number;
  /** After resetTxn: sees the newest commit. */
  renew(): void;
  abort(): void;
}

export interface NativeCursor {
  readonly address: number;
  /** Must be called before the cursor's transaction ends. */
  close(): void;
}

interface NativeAddon {
  Env: new () => NativeEnv;
  Dbi: new (env: NativeEnv, flags: number, name: string, keyType: number) => NativeDbi;
  Txn: new (env: NativeEnv, flags: number) => NativeTxn;
  Cursor: new (dbi: NativeDbi, txn: number) => NativeCursor;
  globalBuffer: Uint8Array;
  setGlobalBuffer(buffer: Uint8Array): void;
  getAddress(buffer: ArrayBuffer): number;
  /** Ends the snapshot but keeps the reader slot. */
  resetTxn(txn: number): void;
  getByBinary(dbi: number, keyBytes: number, ifNotTxnId: number, txn: number): number;
  position(cursor: number, flags: number, offset: number, keyBytes: number, endKey: number): number;
  iterate(cursor: number): number;
  getCurrentValue(cursor: number): number;
  /** Throws an Error that describes the code. */
  lmdbError(code: number): void;
}

export const native = loadAddon() as NativeAddon;

/** For Env.open. MDB_NOTLS is always set by the package. */
export const ENV_NO_SUBDIR = 0x4000;
export const ENV_NO_SYNC = 0x10000;
/** For Dbi. */
export const DBI_CREATE = 0x40000;
export const KEY_TYPE_BINARY = 3;
/** For Txn. */
export const TXN_READ_ONLY = 0x20000;
/** For Env.beginTxn. */
export const TXN_SYNCHRONOUS_COMMIT = 2;
/** Flags for position(). iterate() continues in the same direction. */
const WITH_VALUES = 0x100;
export const FORWARD = WITH_VALUES;
/** From the last row with key < the given one, down. */
export const BACKWARD = WITH_VALUES | 0x400 | 0x10000;

const NOT_FOUND = -30798;

/** LMDB's longest key, plus what the package keeps in front of a key that it returns. */
const KEY_BUFFER_BYTES = 4096;
const KEY_AT = 32;

/** Where keys are passed; not inside a pooled buffer, since its address is handed over once. */
export const keyBuffer = new Uint8Array(new ArrayBuffer(KEY_BUFFER_BYTES));
const keyWords = new Uint32Array(keyBuffer.buffer);
let valueBuffer = plainView(native.globalBuffer);

/** Counts reads. A cursor whose last read is not the newest has lost its row in the shared buffers. */
let readSerial = 0;

export function currentRead(): number {
  return readSerial;
}

/** Returns the value's length, or undefined if there is no such row. takeValue then returns the value. */
export function nativeGet(dbi: number, txn: number, key: Uint8Array): number | undefined {
  readSerial++;
  keyBuffer.set(key);
  const size = native.getByBinary(dbi, key.length, 0, txn);
  if (size === NOT_FOUND) return undefined;
  if (size < 0) throw nativeError(size);
  if (size > valueBuffer.length) {
    growValueBuffer(size);
    return nativeGet(dbi, txn, key);
  }
  return size;
}

/** Returns the key's length, or 0 if there is no row. takeKey, valueBytes and takeValue then read the row. */
export function nativePosition(cursor: number, direction: number, key: Uint8Array): number {
  readSerial++;
  keyBuffer.set(key);
  return positioned(cursor, native.position(cursor, direction, 0, key.length, 0));
}

export function nativeIterate(cursor: number): number {
  readSerial++;
  return positioned(cursor, native.iterate(cursor));
}

/** Brings the row that the cursor is on into the shared buffers again. */
export function nativeReread(cursor: number): number {
  readSerial++;
  return positioned(cursor, native.getCurrentValue(cursor));
}

function positioned(cursor: number, size: number): number {
  if (size < 0) {
    if (size === NOT_FOUND) return 0;
    throw nativeError(size);
  }
  if (size > 0 && valueBytes() > valueBuffer.length) {
    growValueBuffer(valueBytes());
    return nativeReread(cursor);
  }
  return size;
}

/** How long the value is in the row that a cursor was just moved to. */
export function valueBytes(): number {
  return keyWords[0] as number;
}

export function takeKey(length: number): Uint8Array {
  return copyRange(keyBuffer, KEY_AT, KEY_AT + length);
}

export function takeValue(length: number): Uint8Array {
  return copyRange(valueBuffer, 0, length);
}

/** Visits the value that was just read: the zero-copy alternative to takeValue. */
export function visitValue(length: number, visitor: ValueVisitor): void {
  visitor.take(valueBuffer, 0, length);
}

/** Visits the key that a cursor was just moved to, without copying it. */
export function visitKey(length: number, visitor: ValueVisitor): void {
  visitor.take(keyBuffer, KEY_AT, KEY_AT + length);
}

/** As compareBytes(that key, key). */
export function compareKey(length: number, key: Uint8Array): number {
  return compareBytesAt(keyBuffer, KEY_AT, length, key);
}

/** Byte at `at` of the key that a cursor was just moved to. */
export function keyByte(at: number): number {
  return keyBuffer[KEY_AT + at] as number;
}

function growValueBuffer(bytes: number): void {
  const grown = Buffer.allocUnsafeSlow(bytes + (bytes >> 1));
  native.setGlobalBuffer(grown);
  valueBuffer = plainView(grown);
}

/** Slices of a Buffer are Buffers; slices of this are not. */
function plainView(buffer: Uint8Array): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
}

/** An error of LMDB or of the system below it. `code` is as in POSIX (ENOSPC, EIO...) or LMDB's name (MDB_CORRUPTED...). */
export class LmdbError extends Error {
  override readonly name = 'LmdbError';
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

/** `status`: as returned by the functions above, or given to the callback of startWriting. */
export function nativeError(status: number): LmdbError {
  const errno = Math.abs(status) < 4096 ? Math.abs(status) : 0;
  try {
    native.lmdbError(errno > 0 ? errno : status);
  } catch (error) {
    return describeNativeError(error, errno > 0 ? errnoName(errno) : undefined);
  }
  return new LmdbError('EIO', `status ${status}`);
}

export function describeNativeError(error: unknown, code?: string): LmdbError {
  const message = messageOf(error);
  const name = code ?? /MDB_[A-Z_]+/.exec(message)?.[0] ?? errnoOf(error);
  return new LmdbError(name, message);
}

/** getSystemErrorName does not know EDQUOT. */
function errnoName(errno: number): string {
  return errno === constants.errno.EDQUOT ? 'EDQUOT' : getSystemErrorName(-errno);
}

function errnoOf(error: unknown): string {
  const code = (error as { code?: unknown }).code;
  if (typeof code === 'string') return code;
  return typeof code === 'number' && code > 0 ? errnoName(code) : 'EIO';
}
