/** Members that discover their initial cluster through DNS, or through an etcd discovery service. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { freePort } from '../../support/free-port.ts';
import { NameServer, whyNoNameServer } from '../../support/name-server.ts';
import { ETCD, etcdSince, lacks } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdToolPath, startEtcd } from '../../support/real-etcd.ts';
import { type Command, ServerProcess, type ServerKind } from '../../support/server-process.ts';
import { text } from '../../support/values.ts';

const hasEtcd = !lacks(ETCD);
const DOMAIN = 'discovery.test';

withBundleForFile();

vi.setConfig({ testTimeout: 90_000 });

const started: { stop(): Promise<void> | void }[] = [];
afterEach(async () => {
  await Promise.all(started.splice(0).map(async (server) => server.stop()));
});

function commandOf(kind: ServerKind): Command {
  return kind === 'etcd' ? { kind, file: etcdToolPath('etcd'), args: [] } : quorateCommand();
}

/** The output of the process until it exits by itself. */
async function outputOf({ file, args }: Command, flags: readonly string[]): Promise<{ code: unknown; out: string }> {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-discovery-'));
  try {
    const { stdout, stderr } = await promisify(execFile)(file, [...args, `--data-dir=${dir}/data`, ...flags]);
    return { code: 0, out: stdout + stderr };
  } catch (error) {
    const { code, stdout, stderr } = error as { code: unknown; stdout: string; stderr: string };
    return { code, out: stdout + stderr };
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

/** Checks that the servers form one working cluster with these peer URLs. */
async function expectOneCluster(servers: readonly ServerProcess[], peerUrls: readonly string[]): Promise<void> {
  for (const [i, server] of servers.entries()) {
    const client = new RawClient(server.endpoint);
    started.push({ stop: () => client.close() });
    await client.put({ key: 'shared', value: `by ${i}` });
    expect(text((await client.range({ key: 'shared' })).kvs[0]?.value ?? new Uint8Array())).toBe(`by ${i}`);
    const { members } = await client.memberList({ linearizable: true });
    expect(members.flatMap(({ peerURLs }) => peerURLs).sort()).toEqual([...peerUrls].sort());
    await expect
      .poll(async () => (await client.memberList({ linearizable: true })).members.map(({ name }) => name).sort())
      .toEqual(servers.map(({ name }) => name).sort());
  }
}

async function startAll(
  members: readonly { command: Command; name: string; flags: readonly string[]; env?: Record<string, string> }[],
): Promise<ServerProcess[]> {
  const all = await Promise.allSettled(
    members.map(({ command, ...options }) => ServerProcess.start(command, { ...options, readyTimeoutMs: 60_000 })),
  );
  const servers = all.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  started.push(...servers);
  const failed = all.find((result) => result.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
  return servers;
}

const noNames = await whyNoNameServer();

describe.skipIf(lacks(() => noNames))('discovery by DNS SRV records', () => {
  let names: NameServer;
  const certificates = new CertificateFolder();

  beforeAll(async () => {
    if (noNames === undefined) names = await NameServer.start();
  });
  afterAll(async () => {
    await names?.stop();
    certificates.remove();
  });

  /** Members m1, m2, … with records on the name server. */
  async function members(kinds: readonly ServerKind[], scheme: 'http' | 'https', suffix: string) {
    const ports: number[] = [];
    for (const _ of kinds) ports.push(await freePort());
    const service = scheme === 'https' ? 'etcd-server-ssl' : 'etcd-server';
    names.services.set(
      `_${service}-${suffix}._tcp.${DOMAIN}`,
      ports.map((port, i) => ({ target: `m${i + 1}.${DOMAIN}`, port })),
    );
    return kinds.map((kind, i) => {
      const name = `m${i + 1}`;
      names.hosts.set(`${name}.${DOMAIN}`, '127.0.0.1');
      const url = `${scheme}://${name}.${DOMAIN}:${ports[i]}`;
      const flags = [
        `--listen-peer-urls=${scheme}://127.0.0.1:${ports[i]}`,
        `--initial-advertise-peer-urls=${url}`,
        '--initial-cluster=',
        `--discovery-srv=${DOMAIN}`,
        `--discovery-srv-name=${suffix}`,
      ];
      return { command: names.wrap(commandOf(kind)), name, flags, url };
    });
  }

  test.skipIf(lacks(ETCD))('one etcd member and two quorate members bootstrap a cluster', async () => {
    const found = await members(['etcd', 'quorate', 'quorate'], 'http', 'mixed');
    const servers = await startAll(found);
    await expectOneCluster(
      servers,
      found.map(({ url }) => url),
    );
  });

  test('a member may advertise the IP address of the host in its SRV record', async () => {
    const found = await members(['quorate'], 'http', 'address');
    const [port] = found.map(({ url }) => new URL(url).port);
    const servers = await startAll(
      found.map((member) => ({
        ...member,
        flags: [...member.flags, `--initial-advertise-peer-urls=http://127.0.0.1:${port}`],
      })),
    );
    await expectOneCluster(
      servers,
      found.map(({ url }) => url),
    );
    await servers[0]?.kill();
    names.services.clear();
    await servers[0]?.restart();
    expect(servers[0]?.running).toBe(true);
  });

  test.skipIf(lacks(ETCD))(
    'with TLS and no peer CA file, peer certificates are verified against the discovery domain',
    async () => {
      const found = await members(['etcd', 'quorate', 'quorate'], 'https', 'tls');
      const authority = await certificates.authority('the system');
      // The certificate names neither m1.… nor an address, so only the domain can be verified.
      const issued = await authority.issue('peer', { hosts: [DOMAIN] });
      const tls = [`--peer-cert-file=${issued.certFile}`, `--peer-key-file=${issued.keyFile}`];
      const env = { SSL_CERT_FILE: authority.caFile };
      const servers = await startAll(found.map((member) => ({ ...member, env, flags: [...member.flags, ...tls] })));
      await expectOneCluster(
        servers,
        found.map(({ url }) => url),
      );
    },
  );

  test.each([
    ['no records', 'nobody', /error querying DNS SRV records for _etcd-server-ssl-nobody lookup \S+: no such host/],
    ['records of others only', 'others', /cannot find local etcd member "default" in SRV records/],
  ])('with %s, the member exits with the same error as etcd', async (_what, suffix, error) => {
    names.hosts.set(`other.${DOMAIN}`, '127.0.0.2');
    names.services.set(`_etcd-server-others._tcp.${DOMAIN}`, [{ target: `other.${DOMAIN}`, port: 1 }]);
    const flags = [
      `--discovery-srv=${DOMAIN}`,
      `--discovery-srv-name=${suffix}`,
      `--listen-client-urls=http://127.0.0.1:${await freePort()}`,
      '--advertise-client-urls=http://127.0.0.1:1',
      `--listen-peer-urls=http://127.0.0.1:${await freePort()}`,
      '--initial-advertise-peer-urls=http://127.0.0.1:2',
    ];
    for (const kind of hasEtcd ? (['etcd', 'quorate'] as const) : (['quorate'] as const)) {
      const { code, out } = await outputOf(names.wrap(commandOf(kind)), flags);
      // Go's resolver includes the DNS server's address in the error.
      expect(out.replaceAll('\\"', '"').replace(/ on [\d.]+:53/g, ''), kind).toMatch(error);
      expect(code, kind).toBe(1);
    }
  });
});

describe('discovery through a v3 discovery service', () => {
  const TOKEN = 'a-token';

  async function registry(
    kind: ServerKind,
    flags: readonly string[] = [],
  ): Promise<{ server: ServerProcess; client: RawClient }> {
    const server = await (kind === 'etcd' ? startEtcd({ flags }) : startQuorate({ flags }));
    const client = new RawClient(server.endpoint);
    started.push(server, { stop: () => client.close() });
    return { server, client };
  }

  interface MemberIdentity {
    readonly command: Command;
    readonly name: string;
    readonly flags: readonly string[];
    readonly url: string;
  }

  async function initialMembers(kinds: readonly ServerKind[], discovery: readonly string[]): Promise<MemberIdentity[]> {
    const all: MemberIdentity[] = [];
    for (const [i, kind] of kinds.entries()) {
      const url = `http://127.0.0.1:${await freePort()}`;
      const flags = [
        `--listen-peer-urls=${url}`,
        `--initial-advertise-peer-urls=${url}`,
        '--initial-cluster=',
        ...discovery,
      ];
      all.push({ command: commandOf(kind), name: `m${i + 1}`, flags, url });
    }
    return all;
  }

  const sizeKey = `/_etcd/registry/${TOKEN}/_config/size`;
  const flagsFor = (endpoint: string): string[] => [`--discovery-endpoints=${endpoint}`, `--discovery-token=${TOKEN}`];

  test.each(['quorate', ...(hasEtcd ? (['etcd'] as const) : [])] as const)(
    'three quorate members find each other through a registry on %s, which refuses a repeated or surplus member',
    async (kind) => {
      const { server, client } = await registry(kind);
      await client.put({ key: sizeKey, value: '3' });
      // The first endpoint is not listening.
      const discovery = flagsFor(`http://127.0.0.1:1,${server.clientUrl}`);
      const found = await initialMembers(['quorate', 'quorate', 'quorate'], discovery);
      const servers = await startAll(found);
      await expectOneCluster(
        servers,
        found.map(({ url }) => url),
      );
      const { kvs } = await client.range({
        key: `/_etcd/registry/${TOKEN}/members/`,
        range_end: `/_etcd/registry/${TOKEN}/members0`,
      });
      expect(kvs.map(({ value }) => text(value)).sort()).toEqual(found.map(({ name, url }) => `${name}=${url}`));
      await servers[0]?.kill();
      await client.deleteRange({ key: sizeKey });
      await servers[0]?.restart();
      expect(servers[0]?.running).toBe(true);
      await client.put({ key: sizeKey, value: '3' });
      const begin = async (member: MemberIdentity | undefined, name: string) =>
        outputOf(member?.command ?? quorateCommand(), [
          ...(member?.flags ?? []),
          `--name=${name}`,
          `--listen-client-urls=http://127.0.0.1:${await freePort()}`,
          '--advertise-client-urls=http://127.0.0.1:1',
        ]);
      // An initial member that has lost its data.
      await servers[1]?.kill();
      expect((await begin(found[1], 'm2')).out).toMatch(/member [0-9a-f]+ has already been bootstrapped/);
      const [late] = await initialMembers(['quorate'], discovery);
      const { code, out } = await begin(late, 'm4');
      expect(out).toContain('failed to join discovery cluster (discovery: cluster is full)');
      expect(code).toBe(1);
    },
  );

  // etcd has v3 discovery since 3.6.
  test.skipIf(lacks(etcdSince('3.6')))(
    'two etcd members and one quorate member bootstrap a cluster with one token',
    async () => {
      const { server, client } = await registry('quorate');
      await client.put({ key: sizeKey, value: '3' });
      const found = await initialMembers(['etcd', 'quorate', 'etcd'], flagsFor(server.clientUrl));
      await expectOneCluster(
        await startAll(found),
        found.map(({ url }) => url),
      );
    },
  );

  test('a member bootstraps through a registry that requires TLS and a login, and fails with a wrong password', async () => {
    const certificates = new CertificateFolder();
    started.push({ stop: () => certificates.remove() });
    const authority = await certificates.authority('registry');
    const own = await authority.issue('server');
    const { server, client } = await registry('quorate');
    await client.put({ key: sizeKey, value: '1' });
    const auth = new AuthClient(client);
    await auth.addUser('root', 'secret');
    await auth.give('root', 'root');
    await auth.call('AuthEnable');
    await server.kill();
    await server.restart([
      `--listen-client-urls=https://127.0.0.1:${server.clientPort}`,
      `--cert-file=${own.certFile}`,
      `--key-file=${own.keyFile}`,
    ]);
    const discovery = [
      ...flagsFor(server.endpoint),
      `--discovery-cacert=${authority.caFile}`,
      '--discovery-user=root',
      // This also limits the login, whose bcrypt can outlast the default of 2 s on a busy machine.
      '--discovery-dial-timeout=20s',
    ];
    const [member] = await initialMembers(['quorate'], discovery);
    if (member === undefined) throw new Error('no member');
    const ports = [
      `--listen-client-urls=http://127.0.0.1:${await freePort()}`,
      '--advertise-client-urls=http://127.0.0.1:1',
    ];
    const wrong = await outputOf(member.command, [
      ...member.flags,
      '--name=m1',
      ...ports,
      '--discovery-password=wrong',
    ]);
    expect(wrong.out, wrong.out).toContain('authentication failed, invalid user ID or password');
    expect(wrong.out).not.toContain('--discovery-password=wrong');
    const servers = await startAll([{ ...member, flags: [...member.flags, '--discovery-password=secret'] }]);
    await expectOneCluster(servers, [member.url]);
  });
});
