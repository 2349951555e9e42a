/** Reads a running cluster's history through watches that start in the past. */
import { etcdError } from '#core/base/etcd-error.ts';
import { decodeEvent, decodeKeyValue, EventType } from '#core/gen/mvccpb.ts';
import {
  decodeWatchResponse,
  encodeWatchRequest,
  FilterType,
  type WatchRequestInit,
  type WatchResponse,
} from '#core/gen/rpc.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { merged, type Change, type ChangeQuery, type KeyRange, type RevisionSpan } from '../../undo/history.ts';
import { CALL_TIMEOUT_MS } from '../client/channel.ts';
import { callError, type Connection } from '../client/connection.ts';

/** The server ignores a progress request until the watcher has caught up. */
const PROGRESS_MS = 50;

class WatchCompacted extends Error {
  readonly compactRevision: number;

  constructor(compactRevision: number) {
    super(`compacted at ${compactRevision}`);
    this.compactRevision = compactRevision;
  }
}

/** Implements History.changes for the revisions up to `current`. */
export async function watchHistory(
  connection: Connection,
  { deletions, puts, span: wanted }: ChangeQuery,
  current: number,
  visit: (change: Change) => void,
): Promise<RevisionSpan> {
  let mayStartLater = true;
  // Only a cancelled watch reveals the compact revision.
  for (let first = wanted?.first ?? 1; ;) {
    const span = { first, last: Math.min(current, wanted?.last ?? current) };
    // A watch that starts in the future never reports progress.
    if (first > span.last) return span;
    const streams = [
      watch(connection, deletions, FilterType.NOPUT, span),
      ...puts.map((range) => watch(connection, range, FilterType.NODELETE, span)),
    ];
    try {
      for await (const change of inOrder(streams)) {
        mayStartLater = false;
        visit(change);
      }
      return span;
    } catch (error) {
      if (!(error instanceof WatchCompacted)) throw error;
      if (!mayStartLater) throw etcdError('Compacted');
      first = error.compactRevision;
    }
  }
}

async function* inOrder(streams: readonly AsyncGenerator<Change>[]): AsyncGenerator<Change> {
  if (streams.length <= 1) return yield* streams[0] ?? [];
  const halves = [inOrder(streams.slice(0, streams.length >> 1)), inOrder(streams.slice(streams.length >> 1))] as const;
  for await (const [left, right] of merged(...halves, (a, b) => a.revision - b.revision || -1))
    yield (left ?? right) as Change;
}

async function* watch(
  { client, metadata, route, settings }: Connection,
  range: KeyRange,
  filter: number,
  { first, last }: RevisionSpan,
): AsyncGenerator<Change> {
  const encode = (request: WatchRequestInit): Buffer => Buffer.from(encodeWatchRequest(request));
  const stream = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', encode, decodeWatchResponse, metadata);
  // Cancelling emits an error after the loop has stopped listening.
  stream.on('error', () => {});
  stream.write({ createRequest: { ...range, startRevision: first, filters: [filter], prevKv: true, fragment: true } });
  const timeoutMs = settings.commandTimeoutMs || CALL_TIMEOUT_MS;
  /** undefined while the consumer, and not the member, holds up the stream. */
  let silentMs: number | undefined = 0;
  const timer = setInterval(() => {
    stream.write({ progressRequest: {} });
    if (silentMs === undefined || (silentMs += PROGRESS_MS) < timeoutMs) return;
    const advice = 'repeat the command, or raise --command-timeout';
    stream.destroy(new Error(`${route.endpoint} sent no history for ${timeoutMs / 1000} s: ${advice}`));
  }, PROGRESS_MS);
  try {
    for await (const response of stream as AsyncIterable<WatchResponse>) {
      silentMs = undefined;
      if (response.compactRevision > 0) throw new WatchCompacted(response.compactRevision);
      if (response.canceled) throw new Error(response.cancelReason);
      for (const change of response.events.map(changeOf)) {
        if (change.revision > last) return;
        yield change;
      }
      if (!response.created && response.events.length === 0 && (response.header?.revision ?? 0) >= last) return;
      silentMs = 0;
    }
    throw new Error('the server ended the watch before the end of the history');
  } catch (error) {
    throw callError(error);
  } finally {
    clearInterval(timer);
    stream.cancel();
  }
}

function changeOf(encoded: Uint8Array): Change {
  const event = decodeEvent(encoded);
  const kv = decodeKeyValue(event.kv ?? EMPTY);
  const current = event.type === EventType.DELETE ? undefined : kv;
  return {
    revision: kv.modRevision,
    key: kv.key,
    current,
    previous: event.prevKv && decodeKeyValue(event.prevKv),
    timeMs: undefined,
  };
}
