import { setTimeout as sleep } from 'node:timers/promises';
import { decodeTxnResponse, encodeTxnRequest } from '#core/gen/rpc.ts';
import { CallError, Client, PATH } from './client.ts';
import { type KeySpace, putsOf, seededRandom, shuffled, valueOf } from './workload.ts';

/** etcd's default of --max-txn-ops. */
const PUTS_PER_TXN = 128;
/** Below the default of --max-request-bytes. */
const TXN_VALUE_BYTES = 1_400_000;
const CONNECTIONS = 2;
const TXNS_PER_CONNECTION = 8;
/** The number of distinct values. Generating a million would take longer than writing them. */
const VALUES = 257;
const RETRY_MS = 100;

export interface Preload {
  readonly keys: KeySpace;
  readonly count: number;
  readonly valueBytes: number;
  readonly seed?: number;
  /** The lease to which the keys are attached. */
  readonly lease?: bigint;
  /** Writes one key at a time in random order, as Kubernetes does. Neighbours in a LIST are then far apart on disk. */
  readonly isScattered?: boolean;
  /** Receives the mod revision of each key. */
  readonly onWritten?: (number: number, revision: number) => void;
}

/** Writes keys 0 .. count-1, as fast as the server takes them, and checks that they are there. */
export async function preload(port: number, wanted: Preload): Promise<void> {
  const { keys, count, valueBytes, seed = 1, lease = 0n, isScattered = false, onWritten } = wanted;
  const random = seededRandom(seed);
  const values = Array.from({ length: VALUES }, () => valueOf(valueBytes, random));
  const order = isScattered ? shuffled(count, random) : undefined;
  let next = 0;
  const putsPerTxn = isScattered ? 1 : Math.max(1, Math.min(PUTS_PER_TXN, Math.floor(TXN_VALUE_BYTES / valueBytes)));
  const writeTxn = async (client: Client): Promise<void> => {
    const numbers: number[] = [];
    const puts: [Uint8Array, Uint8Array][] = [];
    for (; puts.length < putsPerTxn && next < count; next++) {
      const number = order?.[next] ?? next;
      numbers.push(number);
      puts.push([keys.key(number), values[next % VALUES] as Uint8Array]);
    }
    const response = await sendUntilAdmitted(client, PATH.txn, encodeTxnRequest(putsOf(puts, lease)));
    if (onWritten === undefined) return;
    const revision = decodeTxnResponse(response).header?.revision ?? 0;
    for (const number of numbers) onWritten(number, revision);
  };
  const clients = await Promise.all(Array.from({ length: CONNECTIONS }, () => Client.open(port)));
  try {
    const write = async (client: Client): Promise<void> => {
      while (next < count) await writeTxn(client);
    };
    await Promise.all(clients.flatMap((client) => Array.from({ length: TXNS_PER_CONNECTION }, () => write(client))));
    const [client] = clients as [Client];
    const found = await client.count(keys.range);
    if (found !== count) throw new Error(`${found} keys after writing ${count}`);
  } finally {
    for (const client of clients) client.close();
  }
}

/** A preload overloads the server on purpose. A write that was refused for that reason has not been applied. */
export async function sendUntilAdmitted(client: Client, path: string, request: Uint8Array): Promise<Uint8Array> {
  for (; ; await sleep(RETRY_MS)) {
    try {
      return await client.unary(path, request);
    } catch (error) {
      if (!(error instanceof CallError && error.text.includes('too many requests'))) throw error;
    }
  }
}
