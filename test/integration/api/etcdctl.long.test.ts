import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { etcdctl, parseEndpointStatus, RunningTool, type ToolOptions } from '../../support/etcdctl.ts';
import { sample } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { etcdIsAtLeast } from '../../support/real-etcd.ts';
import { Target } from '../../support/target.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { IS_FULL_LENGTH } from '../../support/test-length.ts';

/**
 * Runs the same etcdctl commands against etcd and quorate. The output must be the same, apart from IDs, ports and
 * times.
 */

/** By default, a login has 2 s, in which a busy machine may not hash the password. */
const TIMEOUTS = ['--dial-timeout=15s', '--command-timeout=15s'];

/** A target, and the transcript of the commands run against it. */
class Session {
  readonly target: Target;
  readonly #leases: string[] = [];
  #transcript = '';

  constructor(target: Target) {
    this.target = target;
  }

  get endpoint(): string {
    return this.target.server.endpoint;
  }

  /** Runs a command and adds it, with its exit code and output, to the transcript. */
  async run(args: readonly string[], options: ToolOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await etcdctl(this.endpoint, [...TIMEOUTS, ...args], options);
    // These have 16 digits on only one server at times. Exclude them before the leases are numbered.
    const { memberId, clusterId } = this.target;
    const known = [memberId, clusterId, ...this.#leases.map((id) => BigInt(`0x${id}`))];
    const others = known.flatMap((id) => [id.toString(16), id.toString()]);
    for (const [id] of stdout.matchAll(/\b[0-9a-f]{16}\b/g)) {
      if (!others.includes(id) && !this.#leases.includes(id)) this.#leases.push(id);
    }
    // Drop the client library's log lines about retries.
    const errors = stderr.split('\n').filter((line) => line !== '' && !line.startsWith('{"level"'));
    this.note(`$ etcdctl ${args.join(' ')} -> ${code}\n${stdout}${errors.map((line) => `! ${line}\n`).join('')}`);
    return stdout;
  }

  note(text: string): void {
    this.#transcript += text;
  }

  /** The transcript since the last call, with what may differ replaced by names. */
  take(): string {
    const { clusterId, memberId, server } = this.target;
    const names: [string, string][] = [
      [server.endpoint, 'CLIENT'],
      [`127.0.0.1:${server.peerPort}`, 'PEER'],
      [memberId.toString(16), 'MEMBER'],
      [memberId.toString(), 'MEMBER'],
      [clusterId.toString(16), 'CLUSTER'],
      [clusterId.toString(), 'CLUSTER'],
      ...this.#leases.map((id, i): [string, string] => [id, `LEASE${i}`]),
      ...this.#leases.map((id, i): [string, string] => [BigInt(`0x${id}`).toString(), `LEASE${i}`]),
    ];
    let text = this.#transcript;
    for (const [id, name] of names) text = text.replaceAll(id, name);
    this.#transcript = '';
    return text
      .replace(/"raft_term":\d+/g, '"raft_term":TERM')
      .replace(/"RaftTerm" : \d+/g, '"RaftTerm" : TERM')
      .replace(/took( =)? [\d.]+\S*s\b/g, 'took$1 TIME')
      .replace(/remaining\(\d+s\)/g, 'remaining(TIME)');
  }
}

type Scenario = (session: Session) => Promise<void>;

describe.skipIf(lacks(ETCD))('etcdctl', () => {
  const sessions: Session[] = [];
  const folder = tempDir('etcdctl-test-', afterAll);

  beforeAll(async () => {
    const kinds = process.env['TARGET'] !== 'etcd' ? (['etcd', 'quorate'] as const) : (['etcd'] as const);
    for (const target of await Promise.all(kinds.map((kind) => Target.start(kind)))) sessions.push(new Session(target));
  });

  afterAll(async () => {
    await Promise.all(sessions.map((session) => session.target.stop()));
  });

  /**
   * Runs the scenario on both servers and compares the output. `expected` lines must occur, so that two identical
   * failures do not pass.
   */
  function same(name: string, expected: readonly (string | RegExp)[], scenario: Scenario): void {
    it(`prints the same output for quorate as for etcd: ${name}`, { timeout: 180_000 }, async () => {
      await Promise.all(sessions.map(scenario));
      const transcripts = sessions.map((session) => session.take());
      for (const line of expected) expect(transcripts[0]).toMatch(line);
      for (const transcript of transcripts.slice(1)) expect(transcript).toBe(transcripts[0]);
    });
  }

  same('put and get in every format', ['hello', '"count":3', '"Revision" :'], async (session) => {
    await session.run(['put', 'p/a', 'hello']);
    await session.run(['put', 'p/b', 'world', '--prev-kv']);
    await session.run(['put', 'p/b', 'again', '--prev-kv']);
    await session.run(['put', 'p/c'], { stdin: 'from stdin' });
    await session.run(['get', 'p/a']);
    await session.run(['get', 'missing']);
    await session.run(['get', 'p/', '--prefix']);
    await session.run(['get', 'p/', '--prefix', '--keys-only']);
    await session.run(['get', 'p/', '--prefix', '--count-only', '-w', 'fields']);
    await session.run(['get', 'p/', '--prefix', '--print-value-only']);
    await session.run(['get', 'p/', '--prefix', '-w', 'json']);
    await session.run(['get', 'p/', '--prefix', '-w', 'fields']);
    await session.run(['get', 'p/', '--prefix', '--hex']);
    await session.run(['get', 'p/', '--prefix', '--limit=2', '-w', 'json']);
    await session.run(['get', 'p/', '--prefix', '--sort-by=modify', '--order=descend']);
    await session.run(['get', 'p/b', 'p/d']);
    await session.run(['get', 'p/b', '--from-key', '--keys-only']);
    await session.run(['get', 'p/b', '--rev=3']);
    await session.run(['get', 'p/b', '--rev=999999']);
    await session.run(['get', 'p/a', '--consistency=s']);
    await session.run(['put', 'p/a', '--ignore-value', '--lease=0']);
    await session.run(['put', 'missing', '--ignore-value']);
    await session.run(['put', 'p/a', 'v', '--lease=1234']);
    await session.run(['put', '', 'empty key']);
  });

  same(
    'del',
    [/^3$/m, 'requires? at least one|p\\/e'].map((text) => (typeof text === 'string' ? /d\/e/ : text)),
    async (session) => {
      for (const name of ['a', 'b', 'c', 'd', 'e']) await session.run(['put', `d/${name}`, name]);
      await session.run(['del', 'd/a']);
      await session.run(['del', 'd/a']);
      await session.run(['del', 'd/b', 'd/e']);
      await session.run(['del', 'd/', '--prefix', '--prev-kv']);
      await session.run(['del', 'zz', '--from-key', '-w', 'json']);
    },
  );

  same('txn', ['SUCCESS', 'FAILURE', 'duplicate key'], async (session) => {
    const txn = (stdin: string, ...more: string[]): Promise<string> => session.run(['txn', ...more], { stdin });
    await session.run(['put', 't/a', '1']);
    await txn('value("t/a") = "1"\n\nput t/b created\nget t/a\n\nput t/b failed\n\n');
    await txn('value("t/a") = "2"\nversion("t/a") > "0"\n\nput t/b x\n\nget t/b\ndel t/a\n\n');
    await txn('mod("t/none") = "0"\n\nput t/c 1\n\n\n', '-w', 'json');
    await txn('create("t/c") > "0"\nversion("t/c") = "1"\n\nget t/ --prefix --keys-only\n\n\n');
    await txn('\nput t/d 1\nput t/d 2\n\n\n');
  });

  same('watch', ['PUT', 'DELETE', 'w/b'], async (session) => {
    const watchers = (): Promise<number> => sample(session.endpoint, 'etcd_debugging_mvcc_watcher_total');
    await expect.poll(watchers).toBe(0);
    const live = new RunningTool(session.endpoint, ['watch', 'w/', '--prefix', '--prev-kv']);
    const json = new RunningTool(session.endpoint, ['watch', 'w/a', '-w', 'json']);
    await expect.poll(watchers).toBe(2);
    await session.run(['put', 'w/a', '1']);
    await session.run(['put', 'w/a', '2']);
    await session.run(['put', 'w/b', '3']);
    const got = await session.run(['get', 'w/a', '-w', 'json']);
    await session.run(['del', 'w/', '--prefix']);
    await live.untilLines(3 + 5 + 3 + 5 + 5);
    await json.untilLines(3);
    session.note(`${(await live.stop()).stdout}\n${(await json.stop()).stdout}\n`);
    const first = /"create_revision":(\d+)/.exec(got)?.[1] ?? '';
    const past = new RunningTool(session.endpoint, ['watch', 'w/', '--prefix', `--rev=${first}`]);
    await past.untilLines(15);
    session.note((await past.stop()).stdout);
    const interactive = new RunningTool(session.endpoint, ['watch', '-i']);
    interactive.child.stdin.write(`watch w/a --rev=${first}\n`);
    await interactive.untilLines(9);
    session.note((await interactive.stop()).stdout);
  });

  same('lease', [/granted with TTL\(500s\)/, /revoked/, /already expired/], async (session) => {
    const granted = await session.run(['lease', 'grant', '500']);
    const id = /lease ([0-9a-f]+) granted/.exec(granted)?.[1] ?? '';
    await session.run(['put', 'l/a', '1', `--lease=${id}`]);
    await session.run(['lease', 'timetolive', id, '--keys']);
    await session.run(['lease', 'timetolive', id]);
    await session.run(['lease', 'list']);
    await session.run(['lease', 'keep-alive', '--once', id]);
    await session.run(['get', 'l/a', '-w', 'json']);
    await session.run(['lease', 'revoke', id]);
    await session.run(['lease', 'revoke', id]);
    await session.run(['lease', 'timetolive', id]);
    await session.run(['lease', 'keep-alive', '--once', id]);
    await session.run(['get', 'l/a']);
    await session.run(['lease', 'list']);
    await session.run(['lease', 'grant', '9000000001']);
  });

  same('compaction', ['compacted revision', 'has been compacted', 'future revision'], async (session) => {
    const put = await session.run(['put', 'c/a', '1', '-w', 'json']);
    const revision = Number(/"revision":(\d+)/.exec(put)?.[1]);
    await session.run(['put', 'c/a', '2']);
    await session.run(['compaction', String(revision)]);
    await session.run(['compaction', String(revision)]);
    await session.run(['compaction', '99999999']);
    await session.run(['compaction', '--physical', String(revision + 1)]);
    await session.run(['get', 'c/a', `--rev=${revision}`]);
    await session.run(['watch', 'c/a', '--rev=1']);
  });

  same(
    'endpoint health, hashkv, member list, defrag and alarm',
    ['is healthy', 'Finished defragmenting', 'started'],
    async (session) => {
      await session.run(['endpoint', 'health']);
      await session.run(['endpoint', 'hashkv']);
      await session.run(['member', 'list']);
      await session.run(['member', 'list', '-w', 'json']);
      await session.run(['member', 'list', '-w', 'fields']);
      await session.run(['defrag']);
      await session.run(['alarm', 'list']);
      await session.target.client.alarm({ action: 'ACTIVATE', memberID: session.target.memberId, alarm: 'NOSPACE' });
      await session.run(['alarm', 'list']);
      await session.run(['put', 'no', 'space']);
      await session.run(['endpoint', 'health']);
      await session.run(['alarm', 'disarm']);
      await session.run(['alarm', 'list']);
      await session.run(['put', 'space', 'again']);
      await session.run(['move-leader', session.target.memberId.toString(16)]);
    },
  );

  it('endpoint status reports the version, leadership and Raft indexes', async () => {
    for (const { endpoint, target } of sessions) {
      const json = await etcdctl(endpoint, ['endpoint', 'status', '-w', 'json']);
      const [{ Status: status }] = JSON.parse(json.stdout) as [{ Status: Record<string, unknown> }];
      expect(status['version']).toBe(target.version);
      expect(Object.keys(status)).toEqual(
        expect.arrayContaining([
          'header',
          'version',
          'dbSize',
          'leader',
          'raftIndex',
          'raftTerm',
          'raftAppliedIndex',
          'dbSizeInUse',
        ]),
      );
      const { stdout } = await etcdctl(endpoint, ['endpoint', 'status']);
      const line = parseEndpointStatus(stdout);
      const { isLeader, isLearner, term, index, applied } = line;
      expect(line).toMatchObject({ endpoint, id: target.memberId.toString(16), version: target.version });
      expect([isLeader, isLearner]).toEqual(['true', 'false']);
      expect(Number(term)).toBeGreaterThan(0);
      expect(Number(index)).toBeGreaterThan(0);
      // etcd responds just before it records the index as applied.
      expect(Number(index) - Number(applied)).toBeOneOf([0, 1]);
    }
  });

  it('downgrade validate, enable and cancel work against both servers', async (context) => {
    if (!etcdIsAtLeast('3.6')) {
      const text = 'etcdctl has it since 3.6';
      context.skip(text);
    }
    for (const { endpoint, target } of sessions) {
      const versions = async (): Promise<{ etcdcluster: string }> =>
        (await fetch(`http://${endpoint}/version`)).json() as Promise<{ etcdcluster: string }>;
      await expect.poll(versions, { timeout: 20_000 }).not.toMatchObject({ etcdcluster: '3.0.0' });
      const [major, minor] = target.version.split('.').map(Number) as [number, number];
      const lower = `${major}.${minor - 1}.0`;
      const done = `success, cluster version ${major}.${minor}`;
      const validated = await etcdctl(endpoint, ['downgrade', 'validate', lower]);
      expect(validated.stdout).toBe(`Downgrade validate ${done}\n`);
      const enabled = await etcdctl(endpoint, ['downgrade', 'enable', lower]);
      expect(enabled.stdout).toBe(`Downgrade enable ${done}\n`);
      const cancelled = await etcdctl(endpoint, ['downgrade', 'cancel']);
      expect(cancelled.stdout).toMatch(/^Downgrade cancel success, cluster version 3\.\d\n$/);
    }
  });

  it('snapshot save writes a valid snapshot file', async () => {
    for (const { endpoint, target } of sessions) {
      const file = join(folder, `${target.kind}.db`);
      await target.client.put({ key: 'saved', value: 'x' });
      const saved = await etcdctl(endpoint, ['snapshot', 'save', file]);
      expect(saved.stdout).toContain(`Snapshot saved at ${file}`);
      expect(saved.code).toBe(0);
      // The file holds the data in complete sectors, followed by its SHA-256.
      expect((await stat(file)).size % 512).toBe(32);
      // Since 3.6, etcdctl has only `save`. The other subcommands moved to etcdutl, which has its own tests.
      if (etcdIsAtLeast('3.6')) continue;
      const printed = await etcdctl(endpoint, ['snapshot', 'status', file, '-w', 'json']);
      const { revision, totalKey, totalSize } = JSON.parse(printed.stdout) as Record<string, number>;
      const { header } = await target.client.range({ key: 'any' });
      expect([revision, totalSize]).toEqual([Number(header.revision), (await stat(file)).size - 32]);
      expect(totalKey).toBeGreaterThan(0);
      const restored = await etcdctl(endpoint, ['snapshot', 'restore', file, '--data-dir', `${file}.restored`]);
      expect(restored.code).toBe(0);
    }
  });

  same('lock', [/held by us/, /lock-name\//], async (session) => {
    await session.run(['lock', 'lock-name', 'echo', 'held by us']);
    const holder = new RunningTool(session.endpoint, ['lock', 'other-lock']);
    const [key] = await holder.untilLines(1);
    session.note(`lock-name/ other-lock ${key?.startsWith('other-lock/')}\n`);
    const waiting = new RunningTool(session.endpoint, ['lock', 'other-lock', 'echo', 'after the first']);
    await new Promise((resolve) => setTimeout(resolve, 300));
    session.note(`while held: [${waiting.stdout}]\n`);
    session.note(`holder: ${(await holder.stop()).code}\n`);
    const { stdout } = await waiting.result();
    session.note(`then: ${stdout}`);
    await session.run(['get', 'other-lock/', '--prefix']);
  });

  same('elect', [/first/, /second/], async (session) => {
    const first = new RunningTool(session.endpoint, ['elect', 'office', 'first']);
    await first.untilLines(2);
    const second = new RunningTool(session.endpoint, ['elect', 'office', 'second']);
    const observer = new RunningTool(session.endpoint, ['elect', '-l', 'office']);
    await observer.untilLines(2);
    session.note(`${first.stdout.split('\n')[1]} [${second.stdout}]\n`);
    await first.stop();
    await second.untilLines(2);
    await observer.untilLines(4);
    session.note(`${second.stdout.split('\n')[1]}\n`);
    const lines = observer.stdout.split('\n');
    session.note(`observed ${lines[1]} ${lines[3]}\n`);
    await second.stop();
    await observer.stop();
  });

  it('make-mirror, in both directions, copies existing keys and live changes between etcd and quorate', async () => {
    const [one] = sessions;
    const other = sessions[1] ?? one;
    if (!one || !other) throw new Error('no target');
    for (const [from, to, name] of [
      [one, other, 'forth'],
      [other, one, 'back'],
    ] as const) {
      for (const key of ['a', 'b', 'c']) await etcdctl(from.endpoint, ['put', `${name}/${key}`, `before ${key}`]);
      const args = ['make-mirror', '--prefix', `${name}/`, '--dest-prefix', `mirror-${name}/`, to.endpoint];
      const mirror = new RunningTool(from.endpoint, args, { timeoutMs: 50_000 });
      const arrived = async (): Promise<string> =>
        (await etcdctl(to.endpoint, ['get', `mirror-${name}/`, '--prefix', '--print-value-only'])).stdout;
      await expect.poll(arrived).toBe('before a\nbefore b\nbefore c\n');
      await etcdctl(from.endpoint, ['put', `${name}/d`, 'live']);
      await etcdctl(from.endpoint, ['del', `${name}/a`]);
      await expect.poll(arrived).toBe('before b\nbefore c\nlive\n');
      await mirror.stop();
    }
  });

  same(
    'users, roles and authentication',
    ['User u created', 'Role r updated', 'Authentication Enabled', 'permission denied', 'invalid user ID or password'],
    async (session) => {
      const as =
        (user: string) =>
        (...args: string[]): Promise<string> =>
          session.run([...args, '--user', user]);
      await session.run(['auth', 'status']);
      await session.run(['user', 'add', 'u:secret']);
      await session.run(['user', 'add', 'u:secret']);
      await session.run(['user', 'add', 'v', '--interactive=false'], { stdin: 'hidden\n' });
      await session.run(['user', 'add', 'bare', '--no-password']);
      await session.run(['role', 'add', 'r']);
      await session.run(['role', 'grant-permission', 'r', 'readwrite', 'auth/', '--prefix']);
      await session.run(['role', 'grant-permission', 'r', 'read', 'from', '--from-key']);
      await session.run(['role', 'grant-permission', 'r', 'write', 'x', 'z']);
      await session.run(['role', 'get', 'r']);
      await session.run(['role', 'revoke-permission', 'r', 'x', 'z']);
      await session.run(['role', 'revoke-permission', 'r', 'x', 'z']);
      await session.run(['role', 'list']);
      await session.run(['user', 'grant-role', 'u', 'r']);
      await session.run(['user', 'grant-role', 'u', 'none']);
      await session.run(['user', 'get', 'u', '--detail']);
      await session.run(['user', 'list', '-w', 'json']);
      await session.run(['auth', 'enable']);
      await session.run(['user', 'add', 'root:toor']);
      await session.run(['auth', 'enable']);
      await session.run(['put', 'auth/a', '1']);
      const [u, root] = [as('u:secret'), as('root:toor')];
      await u('put', 'auth/a', '1');
      await u('get', 'auth/', '--prefix');
      await u('put', 'other', '1');
      await u('get', '', '--prefix');
      await u('user', 'list');
      await u('user', 'get', 'u');
      await as('u:wrong')('get', 'auth/a');
      await as('v:hidden')('get', 'auth/a');
      await session.run(['get', 'auth/a', '--user=u', '--password=secret']);
      await root('user', 'passwd', 'u', '--interactive=false', '--new-user-password=x');
      await session.run(['user', 'passwd', 'u', '--interactive=false', '--user', 'root:toor'], { stdin: 'new\n' });
      await u('get', 'auth/a');
      await as('u:new')('get', 'auth/a');
      await root('auth', 'status');
      await root('user', 'revoke-role', 'u', 'r');
      await as('u:new')('get', 'auth/a');
      await root('role', 'delete', 'r');
      await root('user', 'delete', 'root');
      await root('user', 'delete', 'v');
      await root('user', 'list');
      await root('auth', 'disable');
      await session.run(['get', 'auth/a']);
      await session.run(['auth', 'status']);
    },
  );

  it('check datascale succeeds', { timeout: 120_000 }, async () => {
    for (const { endpoint } of sessions) {
      const check = await etcdctl(endpoint, ['check', 'datascale', '--load=s'], { timeoutMs: 110_000 });
      expect(check.stdout).toMatch(/PASS: Approximate system memory used/);
    }
  });

  it('check perf passes under the small load on both servers', { timeout: 200_000 }, async (context) => {
    if (!IS_FULL_LENGTH && process.env['CHECK_PERF'] === undefined) {
      context.skip('`etcdctl check perf` takes a minute for each server; set CHECK_PERF=1');
    }
    for (const { endpoint } of sessions) {
      const check = await etcdctl(endpoint, ['check', 'perf', '--load=s'], { timeoutMs: 90_000 });
      expect(check.stdout).toMatch(/PASS: Throughput/);
      expect(check.stdout).toMatch(/PASS\n$/);
    }
  });
});
