/** RangeStream: sends a range in chunks at one revision, so that the whole response need not be in memory at once. */
import { rangeResult, RangeResponseBuilder } from '#core/apply/range-response-builder.ts';
import type { ResponseJob } from '#core/apply/range-response-job.ts';
import { validateRange } from '#core/apply/validate.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { SegmentWriter } from '#core/base/segment-writer.ts';
import { SortOrder, SortTarget, type RangeRequest } from '#core/gen/rpc.ts';
import { hasFilters } from '#core/mvcc/range.ts';
import type { RangeChunk } from '#core/mvcc/range-stream.ts';
import type { PermittedRange } from '../callers/authenticator.ts';
import type { Caller } from '../callers/caller.ts';
import type { Server } from '../core.ts';
import type { MemoryPool } from '../callers/memory-pool.ts';
import { awaitGate, isLong, readInWorker } from './worker-ranges.ts';
import type { ReadAdmission } from './read-admission.ts';

/** The tag of the field RangeStreamResponse.range_response. */
const RESPONSE_TAG = 0x0a;

export interface RangeStreamDeps {
  readonly server: Pick<
    Server,
    'core' | 'authenticator' | 'jobs' | 'limits' | 'logger' | 'rangeGate' | 'readers' | 'storage' | 'store'
  >;
  readonly admission: ReadAdmission;
  readonly pool: MemoryPool;
}

interface Chunk extends RangeChunk {
  /** The encoded field `kvs` of a RangeResponse, in segments. */
  readonly kvs: readonly Uint8Array[];
}

/**
 * Yields the encoded messages of one RangeStream call, each in segments. Together they equal the Range response; only
 * the last has a header, `more` and `count`. The first chunk fixes the revision, and the stream fails if that revision
 * is compacted meanwhile.
 */
export async function* rangeStream(
  deps: RangeStreamDeps,
  caller: Caller,
  request: RangeRequest,
): AsyncGenerator<Uint8Array[]> {
  validateRange(request);
  refuseUnsupported(request);
  const { core, authenticator } = deps.server;
  if (!request.serializable) await core.linearizable();
  const permitted = await authenticator.permitRange(caller, request);
  if (isLong(deps.server, request)) await awaitGate(deps.server, caller, request);
  yield* request.sortTarget === SortTarget.KEY || request.countOnly
    ? inKeyOrder(deps, caller, permitted, request)
    : sorted(deps, caller, permitted, request);
}

async function* inKeyOrder(
  { server, admission }: RangeStreamDeps,
  caller: Caller,
  { who, parts }: PermittedRange,
  request: RangeRequest,
): AsyncGenerator<Uint8Array[]> {
  const { core, store, authenticator, limits } = server;
  const stream = store.rangeStream(request, limits.rangeChunkBytes, parts);
  const readOffThread = async (): Promise<Chunk | undefined> => {
    const read = await readInWorker(server, admission, caller, () => stream.hand());
    return read && { ...stream.took(read), kvs: read.segments };
  };
  const chunkJob = (): ResponseJob<Chunk> => {
    const builder = new RangeResponseBuilder();
    const job = stream.next(builder);
    return {
      get heldBytes() {
        return builder.heldBytes;
      },
      step: (units) => job.step(units),
      result: () => ({ ...job.result(), kvs: builder.finish() }),
      close: () => job.close(),
    };
  };
  const isOffloaded = server.readers !== undefined && isLong(server, request);
  for (;;) {
    const { last, count, more, revision, kvs } =
      (isOffloaded ? await readOffThread() : undefined) ?? (await admission.run(caller, chunkJob));
    if (!last) {
      yield messageOf(kvs);
      continue;
    }
    authenticator.checkFresh(who);
    yield messageOf(rangeResult(core.header(revision), kvs, count, more));
    return;
  }
}

/**
 * Range sorts by a sort target other than the key even if no sort order is given. The whole range must then be read
 * before the first message. etcd sorts each chunk separately instead, which repeats and loses keys.
 */
async function* sorted(
  { server, admission, pool }: RangeStreamDeps,
  caller: Caller,
  { who, parts }: PermittedRange,
  request: RangeRequest,
): AsyncGenerator<Uint8Array[]> {
  const { core, store, authenticator, limits } = server;
  const { kvs, count, more, revision } = await admission.run(caller, () => store.rangeJob(request, undefined, parts));
  const permit = pool.longReads.charge(kvs.reduce((sum, kv) => sum + kv.length, 0));
  try {
    let builder = new RangeResponseBuilder();
    let chunkBytes = 0;
    // Reversed, so that pop() releases each KeyValue as it is sent.
    kvs.reverse();
    for (let kv = kvs.pop(); kv !== undefined; kv = kvs.pop()) {
      builder.take(kv, 0, kv.length);
      chunkBytes += kv.length;
      if (chunkBytes < limits.rangeChunkBytes || kvs.length === 0) continue;
      yield messageOf(builder.finish());
      permit.resize(permit.bytes - chunkBytes);
      builder = new RangeResponseBuilder();
      chunkBytes = 0;
    }
    authenticator.checkFresh(who);
    yield messageOf(builder.response(core.header(revision), count, more));
  } finally {
    permit.release();
  }
}

function messageOf(response: readonly Uint8Array[]): Uint8Array[] {
  const message = new SegmentWriter();
  message.message(RESPONSE_TAG, response);
  return message.finish();
}

function refuseUnsupported(request: RangeRequest): void {
  const { sortOrder, sortTarget } = request;
  const isOrdered =
    sortOrder === SortOrder.DESCEND || (sortOrder === SortOrder.ASCEND && sortTarget !== SortTarget.KEY);
  if (isOrdered) throw new EtcdError(Code.Unimplemented, 'RangeStream does not support custom sort orders');
  if (hasFilters(request)) throw new EtcdError(Code.Unimplemented, 'RangeStream does not support revision filters');
}
