/** An ObjectStore under a prefix of a bucket, on Amazon S3 or a compatible server: `s3://bucket/prefix`. */
import { DeleteObjectCommand, AbortMultipartUploadCommand, ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import type { ListCall, ObjectStore, StoreCall, StoredObject, OpenStore } from '../object-store.ts';
import { openClient } from './client.ts';
import { PROBE_NAME, requireConditionalWrites } from './conditional-writes.ts';
import { download } from './download.ts';
import { listObjects } from './listing.ts';
import { S3Error, S3Requests } from './requests.ts';
import { readS3Settings } from './settings.ts';
import { S3Upload } from './upload.ts';

const SILENCE_MS = 10_000;
/** Interval between sweeps for abandoned multipart uploads. */
const SWEEP_MS = 24 * 3600 * 1000;

/** Throws for a URL without a bucket. `silenceMs` limits the wait for a response to begin or continue. */
export function s3StoreOpener(url: URL, silenceMs: number = SILENCE_MS): OpenStore {
  const settings = readS3Settings(url, process.env);
  return async () => new S3Store(new S3Requests(settings, await openClient(settings), silenceMs));
}

class S3Store implements ObjectStore {
  readonly #requests: S3Requests;
  /** Whether the server is known to refuse a second object of the same name. */
  #isConditional = false;
  #sweptMs = -Infinity;

  constructor(requests: S3Requests) {
    this.#requests = requests;
  }

  create(name: string, chunks: AsyncIterable<Uint8Array>, { signal }: StoreCall): Promise<boolean> {
    if (performance.now() - this.#sweptMs > SWEEP_MS) {
      this.#sweptMs = performance.now();
      this.#requests.clear((clearing) => removeLeftUploads(this.#requests, clearing));
    }
    const upload = new S3Upload(this.#requests, name, signal);
    return upload.write(chunks, () => this.#requireConditionalWrites(name, signal));
  }

  read(name: string, { signal }: StoreCall): AsyncIterable<Uint8Array> {
    return download(this.#requests, name, signal);
  }

  list(prefix: string, call: ListCall): AsyncIterable<StoredObject> {
    return listObjects(this.#requests, prefix, call);
  }

  async remove(name: string, { signal }: StoreCall): Promise<void> {
    try {
      await this.#requests.send(name, { signal }, (client, options) =>
        client.send(new DeleteObjectCommand(this.#requests.target(name)), options),
      );
    } catch (error) {
      // Deleting a missing key succeeds on Amazon S3, but fails on some other servers.
      if (!(error instanceof S3Error && error.code === 'NoSuchKey')) throw error;
    }
  }

  async exists(call: StoreCall): Promise<boolean> {
    const first = await listObjects(this.#requests, '', call).next();
    return first.done !== true;
  }

  probe(_within: string | undefined, { signal }: StoreCall): Promise<void> {
    return requireConditionalWrites(this.#requests, PROBE_NAME, signal);
  }

  close(): Promise<void> {
    return this.#requests.close();
  }

  async #requireConditionalWrites(name: string, signal: AbortSignal): Promise<void> {
    if (this.#isConditional) return;
    await requireConditionalWrites(this.#requests, name, signal);
    this.#isConditional = true;
  }
}

// Cleans up abandoned multipart uploads. Their parts are not listed as objects, but are still billed.

/** An upload older than this is considered abandoned. */
const LEFT_MS = 24 * 3600 * 1000;

/** Aborts the uploads older than `leftMs`, among the first 1,000 below the prefix. */
export async function removeLeftUploads(
  requests: S3Requests,
  signal: AbortSignal,
  leftMs: number = LEFT_MS,
): Promise<void> {
  const { Bucket, Key: Prefix } = requests.target('');
  const { Uploads: uploads = [] } = await requests.send('', { signal }, (client, options) =>
    client.send(new ListMultipartUploadsCommand({ Bucket, Prefix }), options),
  );
  for (const { Key, UploadId, Initiated: begun } of uploads) {
    // Some servers ignore the prefix and list the whole bucket.
    if (Key?.startsWith(Prefix) !== true || begun === undefined || Date.now() - begun.getTime() < leftMs) continue;
    const command = new AbortMultipartUploadCommand({ Bucket, Key, UploadId });
    await requests.send('', { signal }, (client, options) => client.send(command, options));
  }
}
