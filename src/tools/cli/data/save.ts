/**
 * `snapshot save`: downloads a snapshot from a quorate or etcd member to a temporary file, and renames it once
 * complete.
 */
import { createHash } from 'node:crypto';
import { existsSync, renameSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { decodeSnapshotResponse } from '#core/gen/rpc.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import type { File } from '#core/ports/file-system.ts';
import { GatheringFile } from '#adapters/storage/gathering-file.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import { partFileOf } from '../temporary-files.ts';
import { callError, type Connection } from '../client/connection.ts';

const SHA256_BYTES = 32;

/** Rejects with an Error of one line, and leaves no file. */
export async function saveSnapshot(path: string, connection: Connection): Promise<void> {
  const files = new NodeFileSystem();
  const temporary = partFileOf(path);
  const part = temporary.path;
  try {
    if (existsSync(part)) rmSync(part);
    const file = files.open(part, 'create');
    try {
      await receive(connection, file);
      file.sync();
    } finally {
      file.close();
    }
    renameSync(part, path);
    files.syncDir(dirname(path));
  } catch (error) {
    throw callError(error);
  } finally {
    temporary.remove();
  }
}

/** Writes the database and its trailing SHA-256 to the file, and verifies the checksum. */
async function receive({ client, metadata, settings }: Connection, file: File): Promise<void> {
  const stream = client.makeServerStreamRequest(
    '/etcdserverpb.Maintenance/Snapshot',
    () => Buffer.alloc(0),
    decodeSnapshotResponse,
    undefined,
    metadata,
    { deadline: Date.now() + (settings.commandTimeoutMs || Infinity) },
  );
  const progress = await startProgress('Saving');
  const target = new GatheringFile(file);
  const hash = createHash('sha256');
  let position = 0;
  let total: number | undefined;
  /** The last 32 bytes received. They are not hashed yet, because they may be the checksum. */
  let tail = Buffer.alloc(0);
  try {
    for await (const { blob, remainingBytes } of stream as AsyncIterable<ReturnType<typeof decodeSnapshotResponse>>) {
      target.write(blob, position);
      position += blob.length;
      total ??= position + remainingBytes;
      progress.update(position / total);
      const seen = Buffer.concat([tail, blob]);
      tail = seen.subarray(Math.max(0, seen.length - SHA256_BYTES));
      hash.update(seen.subarray(0, seen.length - tail.length));
    }
  } finally {
    progress.stop();
  }
  target.flush();
  if (tail.length < SHA256_BYTES || !hash.digest().equals(tail)) {
    throw new Error('the snapshot that the server sent does not match its checksum');
  }
}
