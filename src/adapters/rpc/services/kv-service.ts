/** Decodes KV requests, calls `KvApi`, and encodes the responses. */
import {
  decodeRangeRequest,
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeTxnResponse,
} from '#core/gen/rpc.ts';
import { KVService } from '#core/gen/services.ts';
import { responseSegments } from '#core/apply/segmented-response.ts';
import { received } from '#core/apply/proposal.ts';
import { isReadOnlyTxn } from '#core/apply/txn-kind.ts';
import type { Server } from '#server/core.ts';
import type { KvApi } from '#server/api/kv-api.ts';
import type { ServiceRegistry } from '../service-registry.ts';
import { BufferList, type UnaryResponse } from '../transport.ts';
import { drained } from './drained.ts';

export function registerKv(registry: ServiceRegistry, { core }: Pick<Server, 'core'>, kv: KvApi): void {
  const { Range, Put, DeleteRange, Txn, Compact, RangeStream } = KVService.methods;
  registry.unary(
    Range.path,
    (ctx, bytes) => {
      const response = kv.range(ctx, decodeRangeRequest(bytes), ctx.takesChunks === true);
      if (!(response instanceof Promise)) return ownMessageOf(response);
      return response.then((read) => (Array.isArray(read) ? ownMessageOf(read) : read));
    },
    { isServedByLearner: (bytes) => decodeRangeRequest(bytes).serializable },
  );
  registry.unary(Put.path, (ctx, bytes) =>
    kv.put(ctx, received('put', bytes)).then((response) => encodePutResponse(core.withHeader(response))),
  );
  registry.unary(DeleteRange.path, async (ctx, bytes) => {
    const response = await kv.deleteRange(ctx, received('deleteRange', bytes));
    return messageOf(responseSegments(core.withHeader(response), encodeDeleteRangeResponse));
  });
  registry.unary(Txn.path, (ctx, bytes) => {
    const txn = received('txn', bytes);
    if (!isReadOnlyTxn(txn.request)) {
      return kv
        .txn(ctx, txn)
        .then((written) => messageOf(responseSegments(core.withHeader(written), encodeTxnResponse)));
    }
    const response = kv.readTxn(ctx, txn.request);
    return response instanceof Promise ? response.then(ownMessageOf) : ownMessageOf(response);
  });
  registry.unary(
    Compact.path,
    async (ctx, bytes) => {
      const response = await kv.compact(ctx, received('compaction', bytes));
      return encodeCompactionResponse(core.withHeader(response));
    },
    { isUrgent: true },
  );
  registry.serverStream(RangeStream.path, async (call, bytes) => {
    for await (const segments of kv.rangeStream(call.ctx, decodeRangeRequest(bytes))) {
      if (call.ctx.cancelled) return;
      call.sendSegments(new BufferList(segments, true));
      if (call.backlogBytes > kv.readAheadBytes) await drained(call);
    }
    call.end();
  });
}

/** Up to this size, the segments of a response are concatenated: one write is cheaper than several. */
const JOINED_BYTES_MAX = 16 * 1024;
/** A single segment up to this size is left to the garbage collector, because it can often be written at once. */
const COLLECTED_BYTES_MAX = 128 * 1024;

/** For segments that were read for this response, so the transport may free them (see BufferList.isOwn). */
function ownMessageOf(segments: readonly Uint8Array[]): UnaryResponse {
  return messageOf(segments, true);
}

function messageOf(segments: readonly Uint8Array[], isOwn = false): UnaryResponse {
  const [only] = segments;
  if (only !== undefined && segments.length === 1 && !(isOwn && only.length > COLLECTED_BYTES_MAX)) return only;
  const message = new BufferList(segments, isOwn);
  return message.length <= JOINED_BYTES_MAX ? Buffer.concat(segments) : message;
}
