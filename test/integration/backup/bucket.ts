/** A backup in an S3 bucket, behind a proxy that can inject faults. */
import { S3Proxy } from '../../support/s3-proxy.ts';
import { newS3Url, startS3 } from '../../support/s3-server.ts';
import { BackupDestination } from './backup-destination.ts';

/** Appends cleanup functions to `ends`. Call them in reverse order. */
export async function startBucket(
  ends: (() => Promise<unknown>)[],
): Promise<{ proxy: S3Proxy; destination: BackupDestination }> {
  const bucket = await startS3();
  ends.push(() => bucket.stop());
  const proxy = await S3Proxy.start(bucket.port);
  ends.push(() => proxy.stop());
  const destination = await BackupDestination.make({ url: newS3Url(proxy.port) });
  ends.push(() => destination.remove());
  return { proxy, destination };
}
