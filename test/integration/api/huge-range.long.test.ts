/** A member in 256 MiB serves ranges that do not fit its memory. At full length, they have 1 GB. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Code } from '#core/base/etcd-error.ts';
import { SeededRandom } from '#core/base/random.ts';
import { decodeTxnResponse, encodeTxnRequest } from '#core/gen/rpc.ts';
import { ControlGroup } from '../../../bench/servers/control-group.ts';
import { memoryLimitsUnavailable } from '../../faults/memory/cluster.ts';
import { ProxyNetwork } from '../../faults/network/proxy-network.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { databasePath, flipBit } from '../../support/file-damage.ts';
import { Digester, PROTOCOLS, startRange, type RangeDigest, type StartedRange } from '../../support/huge-range.ts';
import { sample } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { Link } from '../../support/network/link.ts';
import type { LinkCondition } from '../../support/network/network.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import type { Command, ServerProcess } from '../../support/server-process.ts';
import { TestCluster, type ClusterMember } from '../../support/test-cluster.ts';
import { IS_FULL_LENGTH } from '../../support/test-length.ts';

type Member = Pick<ClusterMember, 'server' | 'client'>;
interface Shape {
  readonly keys: number;
  readonly valueBytes: number;
}

const FLAGS = ['--quota-backend-bytes=8000000000', '--max-txn-ops=2000', '--bcrypt-cost=4'];
const SMALL: Shape = { keys: 600, valueBytes: 100_000 };
const SHAPES = [
  { keys: IS_FULL_LENGTH ? 1000 : 60, valueBytes: 1_000_000, threads: 0 },
  { keys: IS_FULL_LENGTH ? 2_000_000 : 100_000, valueBytes: 500, threads: 0 },
  { keys: IS_FULL_LENGTH ? 100_000 : 6000, valueBytes: 10_000, threads: 1 },
];
const SLOW = { bytesPerSecond: 300_000 };
/** A read may delay a compaction for five minutes, in which a busy machine does not finish three reads of 1 GB. */
const BYTES_AFTER_COMPACTION = 250_000_000;
const TIMEOUT_MS = IS_FULL_LENGTH ? 1_800_000 : 180_000;
const PATIENT = { timeoutMs: TIMEOUT_MS };

let groups = 0;

function limitedCommand(): Command {
  const group = ControlGroup.create({ memoryBytes: 256 * 1024 ** 2 }, `huge-range-${++groups}`);
  if (typeof group === 'string') throw new Error(group);
  onTestFinished(() => group.remove());
  const { file, args } = quorateCommand();
  const [shell = '', ...wrapping] = group.wrapper;
  return { kind: 'quorate', file: shell, args: [...wrapping, file, ...args] };
}

function connected(server: ServerProcess): Member {
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  return { server, client };
}

async function startLimited(...flags: string[]): Promise<Member> {
  return connected(await startQuorate({ flags: [...FLAGS, ...flags] }, limitedCommand()));
}

function keyOf(index: number, prefix = 'huge/'): Buffer {
  return Buffer.from(prefix + String(index).padStart(7, '0'));
}

/** Returns the digest of the written keys for which `isRead` holds. */
async function fill(
  { client }: Member,
  { keys, valueBytes }: Shape,
  prefix = 'huge/',
  isRead = (_index: number): boolean => true,
): Promise<RangeDigest> {
  const digester = new Digester();
  const batch = Math.min(500, 1_000_000 / valueBytes);
  for (let from = 0; from < keys; from += batch) {
    const puts = Array.from({ length: batch }, (_, i) => ({
      key: keyOf(from + i, prefix),
      value: Buffer.alloc(valueBytes, `<value ${from + i}>`),
    }));
    // The client's own codec is too slow for two million keys.
    const request = encodeTxnRequest({ success: puts.map((requestPut) => ({ requestPut })) });
    const { header } = decodeTxnResponse(await client.unaryBytes('/etcdserverpb.KV/Txn', request));
    for (const [i, { key, value }] of puts.entries()) if (isRead(from + i)) digester.add(key, value, header?.revision);
  }
  return digester.finish();
}

/** The reads take the protocols in turn. */
async function startSlowReads(
  { server }: Member,
  count: number = PROTOCOLS.length,
  token = '',
): Promise<StartedRange[]> {
  const protocols = Array.from({ length: count }, (_, i) => PROTOCOLS[i % PROTOCOLS.length] ?? 'gRPC');
  const reads = await Promise.all(
    protocols.map((each) => startRange(server.clientUrl, each, 'huge/', { ...SLOW, token })),
  );
  onTestFinished(() => reads.forEach((read) => read.close()));
  return reads;
}

/** Reads on at full speed, and returns each read's digest or error. */
function finish(reads: readonly StartedRange[]): Promise<unknown[]> {
  for (const read of reads) read.bytesPerSecond = Infinity;
  return Promise.all(reads.map(({ result }) => result.catch((error: unknown) => error)));
}

async function expectEnded(reads: readonly StartedRange[], cause: string): Promise<void> {
  expect(await finish(reads)).toMatchObject([
    { code: Code.Unavailable, message: expect.stringContaining(cause) as string },
    { code: 'ECONNRESET' },
    { code: 'ERR_HTTP2_STREAM_ERROR' },
  ]);
}

async function overwriteAndCompact({ client }: Member, { keys }: Shape, physical = false): Promise<void> {
  await client.deleteRange({ key: keyOf(keys - 20), range_end: keyOf(keys - 10) });
  const { header } = await client.put({ key: keyOf(keys - 1), value: 'new' });
  await client.compact({ revision: header.revision, physical }, PATIENT);
}

async function raiseNoSpace({ client }: Member): Promise<void> {
  const { header } = await client.status();
  await client.alarm({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID: header.member_id });
}

function setLinks({ members, network }: TestCluster, to: ClusterMember, condition: LinkCondition): void {
  for (const from of members) if (from !== to) network.set(from.name, to.name, condition);
}

function deletedVersions({ server }: Member): Promise<number> {
  return sample(server.endpoint, 'etcd_debugging_mvcc_db_compaction_keys_total');
}

async function timed<T>(what: string, run: () => Promise<T>): Promise<T> {
  const startMs = performance.now();
  const result = await run();
  console.log(`${what}: ${Math.round(performance.now() - startMs)} ms`);
  return result;
}

async function etcdDigest(shape: Shape): Promise<RangeDigest> {
  const etcd = connected(await startEtcd({ flags: [...FLAGS, '--unsafe-no-fsync'] }));
  await fill(etcd, shape);
  const digest = await timed('etcd', async () => (await startRange(etcd.server.clientUrl, 'gRPC', 'huge/')).result);
  await etcd.server.stop();
  return digest;
}

/** Repeats `step` until `work` settles. */
async function amid<T>(work: Promise<T>, step: (round: number) => Promise<unknown>): Promise<T> {
  const state = { isOver: false };
  const repeat = async (): Promise<void> => {
    for (let round = 0; !state.isOver; round++) await step(round);
  };
  return (await Promise.all([work.finally(() => (state.isOver = true)), repeat()]))[0];
}

describe.skipIf(lacks(memoryLimitsUnavailable, ETCD))('a huge range', { timeout: TIMEOUT_MS }, () => {
  withBundleForFile();

  test.each(SHAPES)("of $keys keys equals etcd's, with $threads reader threads", async (shape) => {
    const expected = await etcdDigest(shape);
    const member = await startLimited(`--reader-threads=${shape.threads}`);
    const { server, client } = member;
    expect(await fill(member, shape)).toEqual(expected);
    await fill(member, { keys: 1000, valueBytes: 2000 }, 'list/');
    const read = async (prefix: string): Promise<RangeDigest> =>
      (await startRange(server.clientUrl, 'gRPC', prefix)).result;
    expect(await timed('quorate', () => read('huge/'))).toEqual(expected);

    const listMs: number[] = [];
    const starting = timed('ten reads begin', () => startSlowReads(member, 10));
    const reads = await amid(
      starting.then((started) => sleep(IS_FULL_LENGTH ? 20_000 : 1000, started)),
      async () => {
        const startMs = performance.now();
        expect((await read('list/')).keys).toBe(1000);
        listMs.push(Math.round(performance.now() - startMs));
        await sleep(100);
      },
    );
    listMs.sort((a, b) => b - a);
    console.log(`${listMs.length} lists of 2 MB: median ${listMs[listMs.length >> 1]} ms, slowest ${listMs[0]} ms`);
    expect.soft(listMs[0]).toBeLessThan(IS_FULL_LENGTH ? 1000 : 5000);
    for (const each of reads.splice(PROTOCOLS.length)) each.close();

    await Promise.all(reads.map((each) => each.advanceTo(shape.keys - BYTES_AFTER_COMPACTION / shape.valueBytes)));
    await overwriteAndCompact(member, shape);
    await expect(client.range({ key: 'a', revision: 2 })).rejects.toThrow('compacted');
    await timed('defragmentation', () => client.defragment(PATIENT));
    expect(await deletedVersions(member)).toBe(0);
    const results = await amid(
      timed('three reads end', () => finish(reads)),
      async (round) => {
        await client.put({ key: keyOf((round * 7919) % shape.keys), value: `round ${round}` });
        await sleep(5);
      },
    );
    expect(results).toEqual(PROTOCOLS.map(() => expected));
    await expect.poll(() => deletedVersions(member), { timeout: TIMEOUT_MS / 10 }).toBeGreaterThan(0);
  });

  test('has only the keys that its user may read', async () => {
    const member = await startLimited('--partial-ranges');
    const expected = await fill(member, SMALL, 'huge/', (index) => index % 200 < 190);
    const auth = new AuthClient(member.client);
    await auth.addUser('reader', 'secret');
    const intervals = [0, 200, 400].map((from) => ({ key: String(keyOf(from)), range_end: String(keyOf(from + 190)) }));
    await auth.give('reader', 'parts', ...intervals);
    await auth.addUser('stranger', 'secret');
    await auth.enableWithRoot('secret');
    const readAs = async (name: string, count: number): Promise<unknown[]> => {
      const { token } = await auth.call<{ token: string }>('Authenticate', { name, password: 'secret' });
      return finish(await startSlowReads(member, count, token));
    };
    expect(await readAs('reader', 3)).toEqual([expected, expected, expected]);
    expect(await readAs('stranger', 1)).toMatchObject([{ code: Code.PermissionDenied }]);
  });

  test('outlasts a physical compaction, also above 90% of the quota', async () => {
    const member = await startLimited('--quota-backend-bytes=65000000');
    const expected = await fill(member, SMALL);
    const reads = await startSlowReads(member);
    const compaction = overwriteAndCompact(member, SMALL, true);
    await sleep(6000);
    expect(await finish(reads)).toEqual(reads.map(() => expected));
    await compaction;
    expect(await deletedVersions(member)).toBeGreaterThan(0);
  });

  test('fails in the Go client when it is ended', async () => {
    const member = await startLimited('--auto-disarm=false');
    await fill(member, SMALL);
    const link = await Link.open(member.server.clientPort, SLOW);
    onTestFinished(() => link.close());
    const ranges = (): Promise<number> => sample(member.server.endpoint, 'etcd_mvcc_range_total');
    const before = await ranges();
    const reading = etcdctl(link.endpoint, ['get', '--prefix', 'huge/', '--command-timeout=60s']);
    // The attempt to build the response whole counts too.
    await expect.poll(ranges).toBeGreaterThanOrEqual(before + 2);
    await overwriteAndCompact(member, SMALL);
    await raiseNoSpace(member);
    await expect.poll(() => deletedVersions(member)).toBeGreaterThan(0);
    link.set({});
    // grpc-go ignores a status that follows an incomplete message.
    expect(await reading).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('unexpected EOF') as string,
    });
  });

  test('is served under NOSPACE, until it delays a compaction', async () => {
    const member = await startLimited('--auto-disarm=false');
    const expected = await fill(member, SMALL);
    await raiseNoSpace(member);
    expect(await finish(await startSlowReads(member, 1))).toEqual([expected]);
    const reads = await startSlowReads(member);
    const deletion = await member.client.deleteRange({ key: keyOf(0) });
    await member.client.compact({ revision: deletion.header.revision });
    await expect.poll(() => deletedVersions(member)).toBeGreaterThan(0);
    await expectEnded(reads, 'space is short');
  });

  test('leaves the hashes equal while it delays a compaction, and ends when a snapshot is installed', async () => {
    const flags = ['--snapshot-count=20', '--experimental-snapshot-catchup-entries=5'];
    // An etcd leader does not feed a follower from its WAL.
    const cluster = await TestCluster.start(['etcd', 'etcd', 'quorate'], flags, {
      quorate: limitedCommand(),
      network: new ProxyNetwork(new SeededRandom(1)),
    });
    onTestFinished(() => cluster.stop());
    const [leader, , follower] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await cluster.moveLeader(leader);
    await fill(follower, SMALL);
    const reads = await startSlowReads(follower);
    await overwriteAndCompact(leader, SMALL);
    await leader.client.put({ key: 'later', value: '' });
    expect(new Set(await cluster.hashes()).size).toBe(1);
    setLinks(cluster, follower, { blocked: 'drop' });
    for (let i = 0; i < 300; i++) await leader.client.put({ key: 'later', value: '' });
    setLinks(cluster, follower, {});
    await expect.poll(() => follower.server.logTail(200)).toContain('ended a large range');
    await expectEnded(reads, 'installing a snapshot');
    expect(new Set(await cluster.hashes()).size).toBe(1);
  });

  test('does not keep a member from stopping, and the restart finishes the compaction', async () => {
    const member = await startLimited();
    await fill(member, SMALL);
    const reads = await startSlowReads(member);
    await overwriteAndCompact(member, SMALL);
    member.server.signal('SIGTERM');
    expect(await member.server.exited()).toBe(0);
    for (const result of await finish(reads)) expect(result).toBeInstanceOf(Error);
    await member.server.restart();
    await expect.poll(() => deletedVersions(member)).toBeGreaterThan(0);
  });

  test.each(PROTOCOLS)('fails at a damaged value: %s', async (protocol) => {
    const member = await startLimited();
    await fill(member, SMALL);
    // Afterwards the file has every value once.
    await member.client.defragment();
    const path = databasePath(member.server.dataDir);
    flipBit(path, readFileSync(path).indexOf('<value 350>'));
    const { result } = await startRange(member.server.clientUrl, protocol, 'huge/');
    await expect(result).rejects.toHaveProperty('code');
    await expect.poll(() => member.server.logTail(200)).toContain('damaged');
  });
});
