/**
 * The object `moved` says that a cluster has given up this destination, to which old invitations and scripts still lead.
 * It is not authenticated, so readers only warn, and never follow it. Members ignore it.
 */
import { Readable } from 'node:stream';
import { safeText } from '#core/base/key-text.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { newestRestorable, readHistories } from './histories.ts';
import { clusterTagOf } from './names.ts';
import type { ObjectStore, StoreCall } from './object-store.ts';
import { listBackup } from './read-chain.ts';

const NAME = 'moved';
const BYTES_MAX = 8192;
const TIMEOUT_MS = 30_000;

interface Notice {
  /** Without credentials. Empty if the backup was turned off. */
  readonly to: string;
  readonly time: string;
  /** The notice does not concern a later cluster at this destination. */
  readonly clusterTag: string;
}

/** `url` is the store's. A move to that URL only withdraws the notice. */
export async function writeMoveNotice(store: ObjectStore, url: string, to: string): Promise<void> {
  const call = { signal: AbortSignal.timeout(TIMEOUT_MS) };
  const old = await readNotice(store, call).catch(() => undefined);
  const clusterTag = to === redactUrl(url) ? undefined : await lastWriter(store, call);
  if (old?.to === to && old.clusterTag === clusterTag) return;
  if (old !== undefined) await store.remove(NAME, call);
  if (clusterTag === undefined) return;
  const notice: Notice = { to, time: new Date().toISOString(), clusterTag };
  await store.create(NAME, Readable.from([Buffer.from(JSON.stringify(notice))]), call);
}

/** Never rejects, because the caller's own reads report a destination that fails. */
export async function warnOfMove(store: ObjectStore, url: string, warn: (line: string) => void): Promise<void> {
  const call = { signal: AbortSignal.timeout(TIMEOUT_MS) };
  try {
    const { to, time, clusterTag } = await readNotice(store, call);
    // The notice may have been copied to the new destination with the objects.
    if (to === redactUrl(url) || clusterTag !== (await lastWriter(store, call))) return;
    warn(
      safeText(
        to === ''
          ? `this backup was turned off at ${time}, and may lack the later writes`
          : `this backup was moved to ${to} at ${time}: give that URL for the later writes`,
      ),
    );
  } catch {
    // Usually there is no notice.
  }
}

async function readNotice(store: ObjectStore, call: StoreCall): Promise<Notice> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of store.read(NAME, call)) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length > BYTES_MAX) break;
  }
  return JSON.parse(bytes.toString('utf8', 0, BYTES_MAX)) as Notice;
}

async function lastWriter(store: ObjectStore, call: StoreCall): Promise<string | undefined> {
  const latest = newestRestorable(readHistories(await listBackup({ store, ...call })));
  return latest && clusterTagOf(latest.generation.name);
}
