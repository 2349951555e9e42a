/**
 * Breaks down a single put in a cluster: client, leader, a follower's disk, leader, client. No server reports when each
 * step ends, so the case times calls that each take one more step, and reads the disk time from the followers' metrics.
 * It uses means, because they add up.
 */
import { get as getPlain, type IncomingMessage } from 'node:http';
import { get as getSecure } from 'node:https';
import { text } from 'node:stream/consumers';
import { encodePutRequest, encodeRangeRequest } from '#core/gen/rpc.ts';
import type { BenchCase, CaseContext, Measurement } from '../case.ts';
import { clientTls, clientUrl } from '../load/client-tls.ts';
import { PATH } from '../load/client.ts';
import { grpcFrame } from '../load/grpc-frame.ts';
import { h2load, type H2loadRun } from '../load/h2load.ts';
import { KeySpace, seededRandom, VALUE_BYTES, valueOf } from '../load/workload.ts';
import type { Server } from '../servers/server.ts';

const key = new KeySpace('/bench/steps/').key(0);
const PUT = {
  path: PATH.put,
  body: grpcFrame(encodePutRequest({ key, value: valueOf(VALUE_BYTES, seededRandom(1)) })),
};
const LOCAL_READ = { path: PATH.range, body: grpcFrame(encodeRangeRequest({ key, serializable: true })) };
const QUORUM_READ = { path: PATH.range, body: grpcFrame(encodeRangeRequest({ key })) };

export const putStepsCase: BenchCase = {
  name: 'put-steps',
  title: 'the steps of a single put through the leader',
  run,
};

async function run(context: CaseContext): Promise<Measurement[]> {
  const { dir, sizes } = context;
  const cluster = await context.startCluster();
  const { port } = await cluster.leader();
  const [follower] = (await cluster.followers()) as [Server];
  const meanMicros = async (call: Pick<H2loadRun, 'body' | 'path'>, durationMs = sizes.warmupMs): Promise<number> => {
    const one = { connections: 1, streamsPerConnection: 1, isLogged: false };
    const { summary } = await h2load({ ...call, ...one, port, dir, amount: { durationMs } });
    // An error has no message, and a successful response has at least a header.
    if (summary.dataBytes < 20 * summary.succeeded) throw new Error(`calls of ${call.path} were refused`);
    return 1e6 / summary.requestsPerSecond;
  };
  // A linearizable read runs other code than a put, on the followers too.
  for (const call of [PUT, QUORUM_READ]) await meanMicros(call, sizes.sequentialWarmupMs);
  const local = await meanMicros(LOCAL_READ);
  const quorum = await meanMicros(QUORUM_READ);
  const before = await syncs(follower);
  const put = await meanMicros(PUT);
  const after = await syncs(follower);
  return Object.entries({
    'client → leader → client (a serializable read)': local,
    'with leader → follower → leader (a linearizable read)': quorum,
    "with the follower's disk (plus its sync)":
      quorum + (1e6 * (after.seconds - before.seconds)) / (after.count - before.count),
    "with the leader's log and applying (the put)": put,
  }).map(([name, value]) => ({ name, unit: 'µs', better: 'less', value }));
}

/** The number and total duration of the member's WAL syncs. */
async function syncs({ port }: Server): Promise<{ readonly count: number; readonly seconds: number }> {
  const ca = clientTls()?.ca;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    (ca === undefined ? getPlain : getSecure)(`${clientUrl(port)}/metrics`, { ca, agent: false }, resolve).once(
      'error',
      reject,
    );
  });
  const metrics = await text(response);
  const read = (part: string): number => {
    const value = new RegExp(`^etcd_disk_wal_fsync_duration_seconds_${part} (\\S+)$`, 'm').exec(metrics)?.[1];
    if (value === undefined) throw new Error('the metrics lack the duration of WAL syncs');
    return Number(value);
  };
  return { count: read('count'), seconds: read('sum') };
}
