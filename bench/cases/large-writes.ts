/** Writes of many keys at once, for the case that measures what everybody else waits for meanwhile. */
import {
  decodeDeleteRangeResponse,
  encodeDeleteRangeRequest,
  encodeLeaseRevokeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
} from '#core/gen/rpc.ts';
import { CallError, type Client, PATH } from '../load/client.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { preload } from '../load/preload.ts';
import { KeySpace, VALUE_BYTES, putsOf, seededRandom, valueOf } from '../load/workload.ts';
import { withClients } from './clients.ts';

export interface Operation {
  readonly name: string;
  /** What it needs; not measured. */
  readonly prepare?: () => Promise<void>;
  /** Rejects when the server does not do it completely. */
  readonly run: (client: Client) => Promise<void>;
}

const DELETED = new KeySpace('/bench/deleted/');
const WRITTEN = new KeySpace('/bench/txn/');
/** etcd's defaults: operations of a txn, and bytes of a request, less what the rest of it takes. */
const TXN_OPS = 128;
const TXN_BYTES = 1_572_864 - 20_000;
const LEASE_SECONDS = 100_000;
/** grpc-status. */
const UNAVAILABLE = 14;

export function largeWrites(port: number, keys: number): readonly Operation[] {
  const fill = (lease = 0n): Promise<void> =>
    preload(port, { keys: DELETED, count: keys, valueBytes: VALUE_BYTES, lease });
  const many = `${keys / 1000}k keys`;
  return [
    {
      name: `DeleteRange of ${many}`,
      prepare: () => fill(),
      run: async (client) => {
        const request = encodeDeleteRangeRequest(DELETED.range);
        const { deleted } = decodeDeleteRangeResponse(await client.unary(PATH.deleteRange, request));
        if (deleted !== keys) throw new Error(`${deleted} keys deleted instead of ${keys}`);
      },
    },
    {
      name: `DeleteRange of ${many} with prev_kv and a watcher`,
      prepare: () => fill(),
      run: async (client) => {
        const { told, cancel } = await watchOnce(client, keys * VALUE_BYTES);
        const request = encodeDeleteRangeRequest({ ...DELETED.range, prevKv: true });
        const { bytes } = await client.drain(PATH.deleteRange, request);
        if (bytes < keys * VALUE_BYTES) throw new Error(`previous values of ${bytes} bytes`);
        await told;
        cancel();
      },
    },
    leaseRevoke(port, many, fill),
    largeTxn(),
  ];
}

function largeTxn(): Operation {
  let request = EMPTY;
  return {
    name: 'Txn of 1.5 MB',
    prepare: async () => {
      const random = seededRandom(1);
      const valueBytes = Math.floor(TXN_BYTES / TXN_OPS);
      const puts = Array.from({ length: TXN_OPS }, (_, i) => [WRITTEN.key(i), valueOf(valueBytes, random)] as const);
      request = encodeTxnRequest(putsOf(puts));
    },
    run: async (client) => {
      await client.unary(PATH.txn, request);
    },
  };
}

function leaseRevoke(port: number, many: string, fill: (lease: bigint) => Promise<void>): Operation {
  let lease = 0n;
  return {
    name: `LeaseRevoke of ${many}`,
    prepare: async () => {
      lease = await withClients(port, 1, ([client]) => (client as Client).leaseGrant({ TTL: LEASE_SECONDS }));
      await fill(lease);
    },
    run: async (client) => {
      try {
        await client.unary(PATH.leaseRevoke, encodeLeaseRevokeRequest({ ID: lease }));
      } catch (error) {
        // A server may answer that it took too long, and go on.
        if (!(error instanceof CallError) || error.status !== UNAVAILABLE) throw error;
      }
      const serializable = { ...DELETED.range, countOnly: true, serializable: true };
      while ((await client.range(serializable)).count > 0) await new Promise((resolve) => setTimeout(resolve, 10));
    },
  };
}

interface Watch {
  /** Resolves with the first response of the size that was asked for. */
  readonly told: Promise<void>;
  /** The operations after this one have no watcher. */
  readonly cancel: () => void;
}

/** Resolves when the watch exists. */
async function watchOnce(client: Client, bytesMin: number): Promise<Watch> {
  const created = Promise.withResolvers<void>();
  const told = Promise.withResolvers<void>();
  const stream = client.open(PATH.watch, {
    collect: false,
    onMessage: (_, lengthBytes) => {
      created.resolve();
      if (lengthBytes >= bytesMin) told.resolve();
    },
    onEnd: (status, text) => told.reject(new Error(`the watch ended with ${status}: ${text}`)),
  });
  client.send(stream, encodeWatchRequest({ createRequest: { ...DELETED.range, prevKv: true } }));
  await created.promise;
  const cancel = (): void => client.send(stream, encodeWatchRequest({ cancelRequest: { watchId: 0n } }));
  return { told: told.promise, cancel };
}
