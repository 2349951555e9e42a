/** Cleans up abandoned multipart uploads. Their parts are not listed as objects, but are still billed. */
import { AbortMultipartUploadCommand, ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import type { S3Requests } from './requests.ts';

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
