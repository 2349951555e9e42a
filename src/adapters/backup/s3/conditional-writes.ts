/** Checks that a store rejects a second write of the same name. Without that, one member could overwrite another member's objects. */
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { contentMd5 } from './hash.ts';
import { S3Error, type S3Requests } from './requests.ts';
import { having } from './responses.ts';

/**
 * The probe has a fixed name and is never deleted. Retries therefore leave one small object at most, and members that probe at the same
 * time cannot disturb each other. Listings omit it.
 */
export const PROBE_NAME = 'conditional-write-probe';
const PROBE = Buffer.from('quorate uses this object to check that the store supports If-None-Match.\n');

/** Rejects unless the store supports conditional writes. `name` is the object about to be written, for error messages. */
export async function requireConditionalWrites(requests: S3Requests, name: string, signal: AbortSignal): Promise<void> {
  const input = { ...requests.target(PROBE_NAME), Body: PROBE, IfNoneMatch: '*', ...(await contentMd5(PROBE)) };
  const unsupported = (problem: string, cause?: unknown): Error =>
    new Error(
      `${requests.urlOf('')}: ${problem}: use a store that supports conditional writes (If-None-Match), or a folder`,
      { cause },
    );
  try {
    // The first write may create the probe. The second one must fail.
    for (let write = 0; write < 2; write++) {
      await requests.send(name, { signal }, (client, options) =>
        having('ETag', client.send(new PutObjectCommand(input), options)),
      );
    }
  } catch (error) {
    if (!(error instanceof S3Error)) throw error;
    if (error.status === 412 || error.code === 'ConditionalRequestConflict') return;
    throw error.status === 501 ? unsupported('the server responds with 501 Not Implemented', error) : error;
  }
  throw unsupported('the server replaces objects that must not be replaced');
}
