/** Clients that connect, use a member briefly, and leave. Each uses new names, so that a cache by name would grow. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { connect as connectTls } from 'node:tls';
import { encode, methodShape } from '../support/proto-codec.ts';
import { RawClient } from '../support/raw-client.ts';
import { secureGet } from '../support/secure-http.ts';
import type { ClusterMember } from '../support/test-cluster.ts';
import { WAIT_MS } from '../support/until.ts';
import type { SoakCluster } from './cluster.ts';

export type Visitor = (cluster: SoakCluster, member: ClusterMember) => Promise<void>;

const WATCH = methodShape('etcdserverpb.Watch', 'Watch');
/** Long enough for a visit on a busy machine. */
const LEASE_SECONDS = 15;

/** Registers itself under a lease, and leaves the key to expire. */
const registers: Visitor = async ({ pki }, { server }) => {
  const client = new RawClient(server.endpoint, {}, pki.credentials);
  const [watch, renewals] = [client.watch(), client.leaseKeepAlive()];
  try {
    const key = `/visitors/${randomUUID()}/address`;
    watch.send({ create_request: { key } });
    await watch.next();
    const { ID } = await client.leaseGrant({ TTL: LEASE_SECONDS });
    await client.put({ key, value: 'here', lease: ID });
    renewals.send({ ID });
    await Promise.all([watch.next(), renewals.next()]);
  } finally {
    watch.cancel();
    renewals.cancel();
    client.close();
  }
};

/** Drops its connection while a watch is open, as a killed process does. */
const vanishes: Visitor = async ({ pki }, { server }) => {
  const socket = connectTls({ ...pki.tls, host: '127.0.0.1', port: server.clientPort, ALPNProtocols: ['h2'] });
  const session = connect(server.clientUrl, { createConnection: () => socket });
  // The stream reports the same errors.
  session.on('error', () => {});
  try {
    const stream = session.request({ ':method': 'POST', ':path': WATCH.path, 'content-type': 'application/grpc' });
    stream.on('error', () => {});
    const request = encode(WATCH.request, { create_request: { key: `/visitors/${randomUUID()}` } });
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(request.length, 1);
    stream.write(Buffer.concat([prefix, request]));
    await once(stream, 'data', { signal: AbortSignal.timeout(WAIT_MS) });
  } finally {
    socket.destroy();
  }
};

const probes: Visitor = async (cluster, member) => {
  await get(cluster, member, '/readyz');
};

export const VISITORS: readonly Visitor[] = [registers, vanishes, probes];

/** Reads the first part of a snapshot, or all of it. */
export async function takeSnapshot({ client }: ClusterMember, isComplete: boolean): Promise<void> {
  const stream = client.snapshot();
  await (isComplete ? stream.drain() : stream.next()).finally(() => stream.cancel());
}

/** Resolves to the serial number of the member's certificate. */
export async function get({ pki }: SoakCluster, { server }: ClusterMember, path: string): Promise<string> {
  const { status, body, serial } = await secureGet(server.clientUrl + path, pki.tls);
  if (status !== 200) throw new Error(`${path} returned ${status}: ${body}`);
  return serial;
}
