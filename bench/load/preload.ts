import { encodeTxnRequest } from '../../src/gen/rpc.ts';
import { Client, PATH } from './client.ts';
import { type KeySpace, putsOf, seededRandom, valueOf } from './workload.ts';

/** etcd's default of --max-txn-ops. */
const PUTS_PER_TXN = 128;
const CONNECTIONS = 2;
const TXNS_PER_CONNECTION = 8;
/** Values are picked from this many: making a million different ones would take longer than writing them. */
const VALUES = 257;

export interface Preload {
  readonly keys: KeySpace;
  readonly count: number;
  readonly valueBytes: number;
  readonly seed?: number;
  /** What the keys are attached to. */
  readonly lease?: bigint;
  /** One at a time and in no order, as Kubernetes writes its objects: neighbours in a LIST are then far apart on the disk. */
  readonly isScattered?: boolean;
}

/** Writes keys 0 .. count-1, as fast as the server takes them, and checks that they are there. */
export async function preload(port: number, wanted: Preload): Promise<void> {
  const { keys, count, valueBytes, seed = 1, lease = 0n, isScattered = false } = wanted;
  const random = seededRandom(seed);
  const values = Array.from({ length: VALUES }, () => valueOf(valueBytes, random));
  const order = isScattered ? shuffled(count, random) : undefined;
  let next = 0;
  const nextTxn = (): Uint8Array | undefined => {
    if (next >= count) return undefined;
    const puts: [Uint8Array, Uint8Array][] = [];
    for (let i = 0; i < (isScattered ? 1 : PUTS_PER_TXN) && next < count; i++, next++) {
      puts.push([keys.key(order?.[next] ?? next), values[next % VALUES] as Uint8Array]);
    }
    return encodeTxnRequest(putsOf(puts, lease));
  };
  const clients = await Promise.all(Array.from({ length: CONNECTIONS }, () => Client.open(port)));
  try {
    const write = async (client: Client): Promise<void> => {
      for (let txn = nextTxn(); txn !== undefined; txn = nextTxn()) await client.unary(PATH.txn, txn);
    };
    await Promise.all(clients.flatMap((client) => Array.from({ length: TXNS_PER_CONNECTION }, () => write(client))));
    const [client] = clients as [Client];
    const found = await client.count(keys.range);
    if (found !== count) throw new Error(`${found} keys after writing ${count}`);
  } finally {
    for (const client of clients) client.close();
  }
}

function shuffled(count: number, random: () => number): number[] {
  const places = Array.from({ length: count }, random);
  return [...places.keys()].sort((a, b) => (places[a] as number) - (places[b] as number));
}
