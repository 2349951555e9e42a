/** The hashes that sign requests and protect their bodies. */
import { createHash, createHmac, getFips, type Hash, type Hmac } from 'node:crypto';
import type { S3ClientConfig } from '@aws-sdk/client-s3';

type HashConstructor = NonNullable<S3ClientConfig['sha256']>;
type Source = NonNullable<ConstructorParameters<HashConstructor>[0]>;

const SLICE_BYTES = 512 * 1024;

/** Hashes in slices: a whole 8 MiB part would block the event loop for about 10 ms. */
export class SlicedSha256 {
  readonly #hash: Hash | Hmac;
  readonly #chunks: Uint8Array[] = [];

  constructor(secret?: Source) {
    this.#hash = secret === undefined ? createHash('sha256') : createHmac('sha256', bytesOf(secret));
  }

  update(source: Source): void {
    this.#chunks.push(bytesOf(source));
  }

  async digest(): Promise<Uint8Array> {
    for (const chunk of this.#chunks) await updateInSlices(this.#hash, chunk);
    return this.#hash.digest();
  }

  reset(): never {
    throw new Error('a hash is made once');
  }
}

/** A bucket with Object Lock rejects uploads without a checksum. Content-MD5 is the one that older stores understand too. */
export async function contentMd5(body: Uint8Array): Promise<{ ContentMD5?: string }> {
  // OpenSSL has no MD5 in FIPS mode.
  if (getFips() === 1) return {};
  const hash = createHash('md5');
  await updateInSlices(hash, body);
  return { ContentMD5: hash.digest('base64') };
}

async function updateInSlices(hash: Hash | Hmac, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
    if (at > 0) await new Promise((resolve) => void setImmediate(resolve));
    hash.update(bytes.subarray(at, at + SLICE_BYTES));
  }
}

function bytesOf(source: Source): Uint8Array {
  if (typeof source === 'string') return Buffer.from(source);
  return ArrayBuffer.isView(source)
    ? new Uint8Array(source.buffer, source.byteOffset, source.byteLength)
    : new Uint8Array(source);
}
