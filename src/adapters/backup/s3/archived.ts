/**
 * Recognises objects that a lifecycle rule has moved to an archive tier. They are listed, but cannot be read.
 *
 * A listing's storage class only names the candidates. It shows neither a restored copy nor the tier within Intelligent-Tiering, and
 * another store may serve a class of the same name directly. So a read of one byte decides.
 */
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { S3Error, type S3Requests } from './requests.ts';
import { ofObject } from './responses.ts';

/** GLACIER_IR is read like any other class. */
const ARCHIVE_CLASSES: ReadonlySet<string | undefined> = new Set(['GLACIER', 'DEEP_ARCHIVE']);
/** Intelligent-Tiering archives an object after 90 days without access at the earliest. One day allows for the clocks. */
const TIERING_MS = 89 * 24 * 3600 * 1000;

export interface ListedClass {
  readonly StorageClass?: string | undefined;
  readonly LastModified?: Date | undefined;
}

export function mayBeArchived({ StorageClass, LastModified }: ListedClass): boolean {
  if (StorageClass !== 'INTELLIGENT_TIERING') return ARCHIVE_CLASSES.has(StorageClass);
  return Date.now() - (LastModified?.getTime() ?? 0) > TIERING_MS;
}

/** `name` is relative to the destination's prefix. */
export async function isArchived(requests: S3Requests, name: string, signal: AbortSignal): Promise<boolean> {
  const command = new GetObjectCommand({ ...requests.target(name), Range: 'bytes=0-0' });
  try {
    const { Body } = await requests.send(name, { signal }, (client, options) =>
      ofObject(client.send(command, options)),
    );
    (Body as { destroy(): unknown } | undefined)?.destroy();
    return false;
  } catch (error) {
    // The object was deleted after the listing, or is empty.
    if (error instanceof S3Error && (error.code === 'NoSuchKey' || error.status === 416)) return false;
    if (isArchivedError(error)) return true;
    throw error;
  }
}

export function isArchivedError(error: unknown): boolean {
  return error instanceof S3Error && error.code === 'InvalidObjectState';
}

export function archivedError(requests: S3Requests, name: string, cause: unknown): Error {
  return new Error(
    `${requests.urlOf(name)}: the object is archived, and cannot be read: restore it with \`aws s3api restore-object\`, ` +
      'and exclude the backup from the lifecycle or Intelligent-Tiering rule that archived it',
    { cause },
  );
}
