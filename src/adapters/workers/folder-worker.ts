/** The child process of folder-reader.ts. */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { openFolderStore } from '../backup/folder-store.ts';
import type { StoredObject } from '../backup/object-store.ts';
import { encodeError, type FromWorker } from '../platform/worker-protocol.ts';

export interface Account {
  readonly uid: number;
  readonly gid: number;
  /** Supplementary groups. */
  readonly groups?: readonly number[];
}

export interface FolderChunk {
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

export interface FolderApi {
  readonly request:
    | { readonly kind: 'exists' }
    | { readonly kind: 'list'; readonly prefix: string }
    | { readonly kind: 'read'; readonly name: string; readonly offset: number };
  readonly result: boolean | StoredObject[] | FolderChunk;
}

const CHUNK_BYTES = 1024 ** 2;
const OBJECTS_PER_PROGRESS = 16;

const { url, account } = JSON.parse(process.argv.at(-1) ?? '') as { url: string; account?: Account };
// Only now, because the account may be unable to read the program.
if (account !== undefined) {
  process.setgroups?.([...(account.groups ?? [])]);
  process.setgid?.(account.gid);
  process.setuid?.(account.uid);
}
// An exit would wait for a call that hangs.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
process.on('message', ({ id, request }: { id: number; request: FolderApi['request'] }) => {
  serve(request, () => send({ id, progress: true })).then(
    (result) => send({ id, result }),
    (error: unknown) => send({ id, error: encodeError(error) }),
  );
});

function send(message: FromWorker<FolderApi & { progress: true }>): void {
  process.send?.(message);
}

async function serve(request: FolderApi['request'], onProgress: () => void): Promise<FolderApi['result']> {
  if (request.kind === 'read') return readChunk(request.name, request.offset);
  const store = await openFolderStore(new URL(url));
  const call = { signal: new AbortController().signal };
  if (request.kind === 'exists') return (await store.exists?.(call)) === true;
  const objects: StoredObject[] = [];
  for await (const object of store.list(request.prefix, call))
    if (objects.push(object) % OBJECTS_PER_PROGRESS === 0) onProgress();
  return objects;
}

/** Objects are immutable, so no file needs to stay open between requests. */
async function readChunk(name: string, offset: number): Promise<FolderChunk> {
  await using file = await open(join(fileURLToPath(url), name));
  const left = (await file.stat()).size - offset;
  const bytes = new Uint8Array(Math.min(CHUNK_BYTES, left));
  const { bytesRead } = await file.read(bytes, 0, bytes.length, offset);
  if (bytesRead === 0 && left > 0) throw new Error(`${name} ends before its size`);
  return { bytes: bytes.subarray(0, bytesRead), isLast: bytesRead === left };
}
