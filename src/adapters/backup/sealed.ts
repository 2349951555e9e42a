/**
 * The envelope of every backup object: compressed, checksummed and, with a key, encrypted. It detects truncation,
 * modification and renaming.
 *
 * Header: `QRBACKUP`, version (1 byte), encrypted flag (1), salt (16).
 * Each record after it: data length (4 bytes, top bit set in the last record), data, tag (16).
 *
 * The records' data form one zstd stream of one or more frames. With a key, each record is encrypted with AES-256-GCM
 * under a key that HKDF derives from the user's key and the salt. The nonce holds the record's number. Without a key,
 * the tag is a truncated SHA-256. Either tag covers the object's name, the header and the last-record flag.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createZstdDecompress, zstdCompressSync } from 'node:zlib';
import { concatBytes, getUint32BE, putUint32BE } from '#core/base/bytes.ts';
import type { BackupKey } from './key.ts';

const MAGIC = Buffer.from('QRBACKUP');
const VERSION = 1;
const SALT_BYTES = 16;
const HEAD_BYTES = MAGIC.length + 2 + SALT_BYTES;
const TAG_BYTES = 16;
const NONCE_BYTES = 12;
/** Uncompressed bytes per record: enough for each record to compress well by itself. */
const RECORD_BYTES = 1024 * 1024;
/** The largest record that the reader accepts. */
const RECORD_BYTES_MAX = 16 * 1024 * 1024;
const LAST = 0x8000_0000;
/** zstd level, low enough not to slow a fully loaded server. */
const LEVEL = 1;

/** An unusable object: damaged, encrypted with another key, or in a newer format. */
export class SealError extends Error {
  override readonly name = 'SealError';
}

/** Turns content into an object's bytes and back. The simulator brings its own, because unseal() decompresses on another thread. */
export interface ObjectCodec {
  readonly seal: typeof seal;
  readonly unseal: typeof unseal;
}

/** `name` is the object's name within its generation. */
export async function* seal(
  name: string,
  key: BackupKey | undefined,
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const salt = randomBytes(SALT_BYTES);
  const head = concatBytes(MAGIC, Uint8Array.of(VERSION, key === undefined ? 0 : 1), salt);
  const records = new RecordCodec(name, head, key);
  let waiting: Uint8Array = head;
  let data: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of content) {
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + RECORD_BYTES - bytes);
      data.push(part);
      at += part.length;
      bytes += part.length;
      if (bytes < RECORD_BYTES) continue;
      yield waiting;
      waiting = records.close(compressed(data), false);
      data = [];
      bytes = 0;
    }
  }
  // A small object is one chunk.
  yield concatBytes(waiting, records.close(compressed(data), true));
}

/**
 * Compresses synchronously, which may block the server's backup thread. A zlib stream would cost 1 ms of setup and
 * another thread every second, and on two CPUs that raises the tail latency of puts.
 */
function compressed(data: readonly Uint8Array[]): Uint8Array {
  return zstdCompressSync(concatBytes(...data), { params: { [constants.ZSTD_c_compressionLevel]: LEVEL } });
}

/** Throws SealError. Everything yielded before the error is authentic, but may be incomplete. */
export async function* unseal(
  name: string,
  key: BackupKey | undefined,
  sealed: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* through(opened(name, key, sealed), createZstdDecompress());
  } catch (error) {
    if (error instanceof Error && 'code' in error && String(error.code).startsWith('ZSTD_')) {
      throw new SealError(`${name}: damaged: ${error.message}`, { cause: error });
    }
    throw error;
  }
}

async function* opened(
  name: string,
  key: BackupKey | undefined,
  sealed: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const bytes = new ByteReader(sealed[Symbol.asyncIterator](), name);
  try {
    const head = await bytes.take(HEAD_BYTES);
    if (!MAGIC.equals(head.subarray(0, MAGIC.length))) throw new SealError(`${name}: not of a backup`);
    const [version, isEncrypted] = head.subarray(MAGIC.length);
    if (version !== VERSION) throw new SealError(`${name}: of a later version (${version})`);
    if ((isEncrypted === 1) !== (key !== undefined)) {
      throw new SealError(`${name}: ${isEncrypted === 1 ? 'is encrypted: its key is needed' : 'is not encrypted'}`);
    }
    const records = new RecordCodec(name, head, key);
    for (let isLast = false; !isLast;) {
      const length = getUint32BE(await bytes.take(4), 0);
      isLast = length >= LAST;
      const dataBytes = isLast ? length - LAST : length;
      if (dataBytes > RECORD_BYTES_MAX) throw new SealError(`${name}: damaged: a record of ${dataBytes} bytes`);
      yield records.open(await bytes.take(dataBytes + TAG_BYTES), isLast);
    }
    if (!(await bytes.isAtEnd())) throw new SealError(`${name}: damaged: it goes on after its end`);
  } finally {
    await bytes.stop();
  }
}

/** Seals and opens the records of one object, in order. */
class RecordCodec {
  readonly #name: string;
  readonly #associatedData: Uint8Array;
  readonly #key: Uint8Array | undefined;
  #number = 0;

  constructor(name: string, head: Uint8Array, key: BackupKey | undefined) {
    this.#name = name;
    this.#associatedData = concatBytes(head, Buffer.from(name));
    const salt = head.subarray(-SALT_BYTES);
    if (key !== undefined) this.#key = Buffer.from(hkdfSync('sha256', key.bytes, salt, 'quorate backup object', 32));
  }

  close(data: Uint8Array, isLast: boolean): Uint8Array {
    const length = new Uint8Array(4);
    putUint32BE(length, 0, data.length + (isLast ? LAST : 0));
    const nonce = this.#nonce(isLast);
    if (this.#key === undefined) return concatBytes(length, data, this.#tag(nonce, data));
    const cipher = createCipheriv('aes-256-gcm', this.#key, nonce).setAAD(this.#associatedData);
    return concatBytes(length, cipher.update(data), cipher.final(), cipher.getAuthTag());
  }

  open(sealed: Uint8Array, isLast: boolean): Uint8Array {
    const data = sealed.subarray(0, -TAG_BYTES);
    const tag = sealed.subarray(-TAG_BYTES);
    const nonce = this.#nonce(isLast);
    if (this.#key === undefined) {
      if (Buffer.compare(this.#tag(nonce, data), tag) === 0) return data;
      throw new SealError(`${this.#name}: damaged: the checksum is wrong`);
    }
    try {
      const cipher = createDecipheriv('aes-256-gcm', this.#key, nonce).setAAD(this.#associatedData).setAuthTag(tag);
      return concatBytes(cipher.update(data), cipher.final());
    } catch (error) {
      throw new SealError(`${this.#name}: damaged, or encrypted with another key`, { cause: error });
    }
  }

  #tag(nonce: Uint8Array, data: Uint8Array): Uint8Array {
    return createHash('sha256').update(nonce).update(this.#associatedData).update(data).digest().subarray(0, TAG_BYTES);
  }

  #nonce(isLast: boolean): Uint8Array {
    const nonce = new Uint8Array(NONCE_BYTES);
    nonce[0] = isLast ? 1 : 0;
    putUint32BE(nonce, 8, this.#number++);
    return nonce;
  }
}

/** Reads exact byte counts from chunks of any size. */
class ByteReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #name: string;
  #rest: Uint8Array = new Uint8Array(0);

  constructor(chunks: AsyncIterator<Uint8Array>, name: string) {
    this.#chunks = chunks;
    this.#name = name;
  }

  async take(count: number): Promise<Uint8Array> {
    const parts: Uint8Array[] = [];
    let missing = count;
    while (missing > 0) {
      if (this.#rest.length === 0 && !(await this.#next())) throw new SealError(`${this.#name}: damaged: cut short`);
      const part = this.#rest.subarray(0, missing);
      this.#rest = this.#rest.subarray(part.length);
      parts.push(part);
      missing -= part.length;
    }
    const [only] = parts;
    return only !== undefined && parts.length === 1 ? only : concatBytes(...parts);
  }

  async isAtEnd(): Promise<boolean> {
    return this.#rest.length === 0 && !(await this.#next());
  }

  async stop(): Promise<void> {
    await this.#chunks.return?.();
  }

  async #next(): Promise<boolean> {
    for (;;) {
      const { done, value } = await this.#chunks.next();
      if (done === true) return false;
      this.#rest = value;
      if (value.length > 0) return true;
    }
  }
}

/** Pipes the content through the stream. If the consumer stops early, the stream and the source are closed. */
async function* through(
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  stream: ReturnType<typeof createZstdDecompress>,
): AsyncGenerator<Uint8Array> {
  const source = Readable.from(content, { objectMode: true, highWaterMark: 1 });
  const piped = pipeline(source, stream);
  // The consumer gets the same error from the stream.
  piped.catch(() => {});
  yield* stream as AsyncIterable<Uint8Array>;
  await piped;
}
