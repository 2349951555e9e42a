/** Uploads an object that must not exist yet, in one request or as a multipart upload. */
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  HeadObjectCommand,
  PutObjectCommand,
  UploadPartCommand,
  type CompletedPart,
  type HeadObjectOutput,
} from '@aws-sdk/client-s3';
import { contentMd5 } from './hash.ts';
import { S3Error, type S3Requests, type Run } from './requests.ts';
import { having, ofObject, unexpected } from './responses.ts';

/** Some servers require all parts but the last to have the same size. */
export const PART_BYTES = 8 * 1024 * 1024;

/** S3's own limit. */
const PARTS_MAX = 10_000;
const TOO_LARGE = `larger than the ${Math.floor((PARTS_MAX * PART_BYTES) / 2 ** 30)} GiB that an object in a bucket can have`;
/** Assumed minimum rate at which a server assembles the parts: 50 MB/s. */
const JOINED_BYTES_PER_MS = 50_000;

interface UploadTarget {
  readonly Bucket: string;
  readonly Key: string;
  readonly UploadId: string | undefined;
}

export class S3Upload {
  readonly #requests: S3Requests;
  readonly #name: string;
  readonly #target: ReturnType<S3Requests['target']>;
  readonly #signal: AbortSignal;

  constructor(requests: S3Requests, name: string, signal: AbortSignal) {
    this.#requests = requests;
    this.#name = name;
    this.#target = requests.target(name);
    this.#signal = signal;
  }

  /** Resolves to false where the name is taken. `beforeUpload` runs before the first request, and may reject. */
  async write(chunks: AsyncIterable<Uint8Array>, beforeUpload: () => Promise<void>): Promise<boolean> {
    const parts = inParts(chunks, this.#signal);
    try {
      const { value: first } = (await parts.next()) as IteratorYieldResult<Uint8Array>;
      await beforeUpload();
      if (first.length === PART_BYTES) return await this.#writeParts(first, parts);
      return await this.#isMadeBy(this.#putWhole(first));
    } finally {
      await parts.return(undefined);
    }
  }

  /** Rejects with status 412 where the name is taken. */
  async #putWhole(bytes: Uint8Array): Promise<void> {
    const command = new PutObjectCommand({
      ...this.#target,
      Body: bytes,
      IfNoneMatch: '*',
      ...(await contentMd5(bytes)),
    });
    await this.#send({ bytes: bytes.length }, (client, options) => having('ETag', client.send(command, options)));
  }

  async #writeParts(first: Uint8Array, rest: AsyncIterable<Uint8Array>): Promise<boolean> {
    // Check first: the conditional write would detect a conflict only after the whole upload.
    if (await this.#exists()) return false;
    const { UploadId } = await this.#send({}, (client, options) =>
      having('UploadId', client.send(new CreateMultipartUploadCommand(this.#target), options)),
    );
    const upload = { ...this.#target, UploadId };
    let isMade = false;
    try {
      const { parts, bytes } = await this.#sendParts(upload, first, rest);
      const command = new CompleteMultipartUploadCommand({
        ...upload,
        IfNoneMatch: '*',
        MultipartUpload: { Parts: parts },
      });
      isMade = await this.#isMadeBy(this.#complete(command, bytes));
      return isMade;
    } finally {
      // Otherwise the parts would be stored and billed indefinitely.
      if (!isMade) this.#requests.clear((signal) => this.#abandon(upload, signal));
    }
  }

  /** The server sends status 200 before it knows the outcome. Unless the body confirms it, the object must. */
  async #complete(command: CompleteMultipartUploadCommand, bytes: number): Promise<void> {
    const workMs = bytes / JOINED_BYTES_PER_MS;
    const { ETag } = await this.#send({ workMs }, (client, options) => client.send(command, options));
    if (ETag !== undefined || (await this.#head())?.ContentLength === bytes) return;
    throw new S3Error(this.#requests.urlOf(this.#name), unexpected('the object was not created'));
  }

  async #sendParts(
    upload: UploadTarget,
    first: Uint8Array,
    rest: AsyncIterable<Uint8Array>,
  ): Promise<{ parts: CompletedPart[]; bytes: number }> {
    const parts: CompletedPart[] = [];
    let bytes = 0;
    const sendPart = async (part: Uint8Array): Promise<void> => {
      const PartNumber = parts.length + 1;
      if (PartNumber > PARTS_MAX) throw new Error(TOO_LARGE);
      const command = new UploadPartCommand({ ...upload, PartNumber, Body: part, ...(await contentMd5(part)) });
      const { ETag } = await this.#send({ bytes: part.length }, (client, options) =>
        having('ETag', client.send(command, options)),
      );
      parts.push({ PartNumber, ETag });
      bytes += part.length;
    };
    const send = (part: Uint8Array): Promise<void> => {
      const sending = sendPart(part);
      // Avoid an unhandled rejection while the next part is being filled.
      sending.catch(() => {});
      return sending;
    };
    // One part uploads while the next is being filled.
    let sending = send(first);
    try {
      for await (const part of rest) {
        await sending;
        if (part.length === 0) break;
        sending = send(part);
      }
    } finally {
      // Wait for the part in flight: if it arrived after the abort, it would remain stored.
      await sending.catch(() => {});
    }
    await sending;
    return { parts, bytes };
  }

  /** Whether this request created the object. Also false if an earlier attempt did and its response was lost. */
  async #isMadeBy(making: Promise<unknown>): Promise<boolean> {
    try {
      await making;
      return true;
    } catch (error) {
      if (!(error instanceof S3Error)) throw error;
      if (error.status === 412) return false;
      const isUnclear = error.status === 409 || error.code === 'NoSuchUpload';
      if (isUnclear && (await this.#exists())) return false;
      throw error;
    }
  }

  async #exists(): Promise<boolean> {
    const head = await this.#head();
    if (head === undefined || head.ETag !== undefined) return head !== undefined;
    throw new S3Error(this.#requests.urlOf(this.#name), unexpected('has no ETag'));
  }

  /** Resolves to undefined if there is no such object. */
  async #head(): Promise<HeadObjectOutput | undefined> {
    try {
      return await this.#send({}, (client, options) =>
        ofObject(client.send(new HeadObjectCommand(this.#target), options)),
      );
    } catch (error) {
      // Amazon S3 reports a missing object as 403 unless the caller may list the whole bucket.
      if (error instanceof S3Error && (error.status === 404 || error.status === 403)) return undefined;
      throw error;
    }
  }

  #abandon(upload: UploadTarget, signal: AbortSignal): Promise<unknown> {
    return this.#requests.send(this.#name, { signal }, (client, options) =>
      client.send(new AbortMultipartUploadCommand(upload), options),
    );
  }

  #send<T>(options: { readonly bytes?: number; readonly workMs?: number }, run: Run<T>): Promise<T> {
    return this.#requests.send(this.#name, { ...options, signal: this.#signal }, run);
  }
}

// Regroups chunks of any size into the parts of a multipart upload.

const FIRST_BYTES = 64 * 1024;

/** The last part is shorter than the others, and may be empty. Chunks are copied, so the producer may reuse them. */
export async function* inParts(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  let part = new Uint8Array(FIRST_BYTES);
  let used = 0;
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    for (let at = 0; at < chunk.length;) {
      const taken = chunk.subarray(at, at + PART_BYTES - used);
      part = withCapacity(part, used, used + taken.length);
      part.set(taken, used);
      used += taken.length;
      at += taken.length;
      if (used < PART_BYTES) continue;
      yield part;
      part = new Uint8Array(PART_BYTES);
      used = 0;
    }
  }
  yield part.subarray(0, used);
}

/** Grows the buffer on demand, because most objects are small. */
function withCapacity(part: Uint8Array<ArrayBuffer>, used: number, bytes: number): Uint8Array<ArrayBuffer> {
  if (bytes <= part.length) return part;
  const larger = new Uint8Array(Math.min(PART_BYTES, Math.max(bytes, 2 * part.length)));
  larger.set(part.subarray(0, used));
  return larger;
}
