/**
 * The outside of every object of a backup: compressed, checked, and encrypted where there is a key. A cut, a changed or a moved object is
 * noticed.
 *
 * `QRBACKUP`, version (1 byte), encrypted or not (1), salt (16). Then pieces: the length of the data (4 bytes, the highest bit set in the
 * last piece), the data, a tag (16). The data of all pieces are one zstd stream, of one frame or more. With a key, each piece is encrypted with AES-256-GCM
 * under a key that HKDF makes of the user's and the salt; the nonce is the piece's number. Without, the tag is the beginning of a SHA-256. Both
 * cover the object's name, the head, and whether the piece is the last.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createZstdDecompress, zstdCompressSync } from 'node:zlib';
import { concatBytes, getUint32BE, putUint32BE } from '../base/bytes.ts';
import type { BackupKey } from './key.ts';

const MAGIC = Buffer.from('QRBACKUP');
const VERSION = 1;
const SALT_BYTES = 16;
const HEAD_BYTES = MAGIC.length + 2 + SALT_BYTES;
const TAG_BYTES = 16;
const NONCE_BYTES = 12;
/** Of the content, before it is compressed: enough that each piece may be compressed by itself. */
const PIECE_BYTES = 1024 * 1024;
/** The longest piece that is read, whoever wrote it. */
const PIECE_BYTES_MAX = 16 * 1024 * 1024;
const LAST = 0x8000_0000;
/** Fast enough that a server under full load does not notice. */
const LEVEL = 1;

/** An object that cannot be used: damaged, of another key, or of a later version. */
export class SealError extends Error {
  override readonly name = 'SealError';
}

/** Turns content into an object's bytes and back. The simulator brings its own, because unseal() decompresses on another thread. */
export interface ObjectCodec {
  readonly seal: typeof seal;
  readonly unseal: typeof unseal;
}

/** `name`: of the object in its generation. */
export async function* seal(
  name: string,
  key: BackupKey | undefined,
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const salt = randomBytes(SALT_BYTES);
  const head = concatBytes(MAGIC, Uint8Array.of(VERSION, key === undefined ? 0 : 1), salt);
  const pieces = new Pieces(name, head, key);
  let waiting: Uint8Array = head;
  let data: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of content) {
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + PIECE_BYTES - bytes);
      data.push(part);
      at += part.length;
      bytes += part.length;
      if (bytes < PIECE_BYTES) continue;
      yield waiting;
      waiting = pieces.close(compressed(data), false);
      data = [];
      bytes = 0;
    }
  }
  // A small object is one chunk.
  yield concatBytes(waiting, pieces.close(compressed(data), true));
}

/**
 * At once, and not with a stream of Node's: that takes a millisecond to set up and another thread for the work, each second, and where there
 * are two processors the slowest of the puts made meanwhile wait for it. A server has a thread for its backup that may be held up.
 */
function compressed(data: readonly Uint8Array[]): Uint8Array {
  return zstdCompressSync(concatBytes(...data), { params: { [constants.ZSTD_c_compressionLevel]: LEVEL } });
}

/** Throws SealError. What it has yielded before is right, but may not be all. */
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
  const bytes = new Bytes(sealed[Symbol.asyncIterator](), name);
  try {
    const head = await bytes.take(HEAD_BYTES);
    if (!MAGIC.equals(head.subarray(0, MAGIC.length))) throw new SealError(`${name}: not of a backup`);
    const [version, isEncrypted] = head.subarray(MAGIC.length);
    if (version !== VERSION) throw new SealError(`${name}: of a later version (${version})`);
    if ((isEncrypted === 1) !== (key !== undefined)) {
      throw new SealError(`${name}: ${isEncrypted === 1 ? 'is encrypted: its key is needed' : 'is not encrypted'}`);
    }
    const pieces = new Pieces(name, head, key);
    for (let isLast = false; !isLast;) {
      const length = getUint32BE(await bytes.take(4), 0);
      isLast = length >= LAST;
      const dataBytes = isLast ? length - LAST : length;
      if (dataBytes > PIECE_BYTES_MAX) throw new SealError(`${name}: damaged: a piece of ${dataBytes} bytes`);
      yield pieces.open(await bytes.take(dataBytes + TAG_BYTES), isLast);
    }
    if (!(await bytes.isAtEnd())) throw new SealError(`${name}: damaged: it goes on after its end`);
  } finally {
    await bytes.stop();
  }
}

/** Closes and opens the pieces of one object, in their order. */
class Pieces {
  readonly #name: string;
  readonly #about: Uint8Array;
  readonly #key: Uint8Array | undefined;
  #number = 0;

  constructor(name: string, head: Uint8Array, key: BackupKey | undefined) {
    this.#name = name;
    this.#about = concatBytes(head, Buffer.from(name));
    const salt = head.subarray(-SALT_BYTES);
    if (key !== undefined) this.#key = Buffer.from(hkdfSync('sha256', key.bytes, salt, 'quorate backup object', 32));
  }

  close(data: Uint8Array, isLast: boolean): Uint8Array {
    const length = new Uint8Array(4);
    putUint32BE(length, 0, data.length + (isLast ? LAST : 0));
    const nonce = this.#nonce(isLast);
    if (this.#key === undefined) return concatBytes(length, data, this.#tag(nonce, data));
    const cipher = createCipheriv('aes-256-gcm', this.#key, nonce).setAAD(this.#about);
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
      const cipher = createDecipheriv('aes-256-gcm', this.#key, nonce).setAAD(this.#about).setAuthTag(tag);
      return concatBytes(cipher.update(data), cipher.final());
    } catch (error) {
      throw new SealError(`${this.#name}: damaged, or encrypted with another key`, { cause: error });
    }
  }

  #tag(nonce: Uint8Array, data: Uint8Array): Uint8Array {
    return createHash('sha256').update(nonce).update(this.#about).update(data).digest().subarray(0, TAG_BYTES);
  }

  #nonce(isLast: boolean): Uint8Array {
    const nonce = new Uint8Array(NONCE_BYTES);
    nonce[0] = isLast ? 1 : 0;
    putUint32BE(nonce, 8, this.#number++);
    return nonce;
  }
}

/** As many bytes as are asked for, from chunks of any size. */
class Bytes {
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

/** The content as the stream changes it. Ends the stream when nobody reads on, and with it the source. */
async function* through(
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  stream: ReturnType<typeof createZstdDecompress>,
): AsyncGenerator<Uint8Array> {
  const source = Readable.from(content, { objectMode: true, highWaterMark: 1 });
  const piped = pipeline(source, stream);
  // Whoever reads the stream gets the same error.
  piped.catch(() => {});
  yield* stream as AsyncIterable<Uint8Array>;
  await piped;
}
