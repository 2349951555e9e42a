/** Writes of many keys at once, for the case that measures the latency of other clients meanwhile. */
import {
  decodeDeleteRangeResponse,
  encodeDeleteRangeRequest,
  encodeLeaseRevokeRequest,
  encodeTxnRequest,
  encodeWatchRequest,
} from '#core/gen/rpc.ts';
import { CallError, type Client, PATH, UNAVAILABLE } from '../load/client.ts';
import { EMPTY } from '#core/base/bytes.ts';
import { preload } from '../load/preload.ts';
import { KeySpace, VALUE_BYTES, putsOf, seededRandom, valueOf } from '../load/workload.ts';
import { withClients } from './clients.ts';

export interface Operation {
  readonly name: string;
  /** Setup, which is not measured. */
  readonly prepare?: () => Promise<void>;
  /** Rejects if the server does not complete the write. */
  readonly run: (client: Client) => Promise<void>;
}

const DELETED = new KeySpace('/bench/deleted/');
const WRITTEN = new KeySpace('/bench/txn/');
/** etcd's default limits: operations per txn, and bytes per request minus the request's overhead. */
const TXN_OPS = 128;
const TXN_BYTES = 1_572_864 - 20_000;
const LEASE_SECONDS = 100_000;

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
        const { received, cancel } = await watchOnce(client, keys * VALUE_BYTES);
        const request = encodeDeleteRangeRequest({ ...DELETED.range, prevKv: true });
        const { bytes } = await client.drain(PATH.deleteRange, request);
        if (bytes < keys * VALUE_BYTES) throw new Error(`previous values of ${bytes} bytes`);
        await received;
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
        // A server may respond with a timeout and still complete the write.
        if (!(error instanceof CallError) || error.status !== UNAVAILABLE) throw error;
      }
      const serializable = { ...DELETED.range, countOnly: true, serializable: true };
      while ((await client.range(serializable)).count > 0) await new Promise((resolve) => setTimeout(resolve, 10));
    },
  };
}

interface Watch {
  /** Resolves with the first response of at least the requested size. */
  readonly received: Promise<void>;
  /** The operations after this one have no watcher. */
  readonly cancel: () => void;
}

/** Resolves when the watch exists. */
async function watchOnce(client: Client, bytesMin: number): Promise<Watch> {
  const created = Promise.withResolvers<void>();
  const received = Promise.withResolvers<void>();
  const stream = client.open(PATH.watch, {
    collect: false,
    onMessage: (_, lengthBytes) => {
      created.resolve();
      if (lengthBytes >= bytesMin) received.resolve();
    },
    onEnd: (status, text) => received.reject(new Error(`the watch ended with ${status}: ${text}`)),
  });
  client.send(stream, encodeWatchRequest({ createRequest: { ...DELETED.range, prevKv: true } }));
  await created.promise;
  const cancel = (): void => client.send(stream, encodeWatchRequest({ cancelRequest: { watchId: 0n } }));
  return { received: received.promise, cancel };
}
