/** --root-password-file on real members. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { AnonymousClient } from '../../support/anonymous-client.ts';
import { AuthClient } from '../../support/auth-client.ts';
import { expectError } from '../../support/expect-error.ts';
import { ETCD, FIXED_ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TestCluster } from '../../support/test-cluster.ts';

const PASSWORD = 'correct: hörse';
const dir = tempDir('quorate-password-', afterAll);
let files = 0;

function flagFor(content: string | Uint8Array | undefined): string {
  const path = join(dir, String(files++));
  if (content !== undefined) writeFileSync(path, content);
  return `--root-password-file=${path}`;
}

async function start(...flags: string[]): Promise<ServerProcess> {
  const server = await startQuorate({ flags: ['--bcrypt-cost=4', ...flags] });
  onTestFinished(() => server.stop());
  return server;
}

function connect(server: ServerProcess): RawClient {
  const client = new RawClient(server.endpoint);
  onTestFinished(() => client.close());
  return client;
}

const login = (server: ServerProcess, password = PASSWORD): Promise<AuthClient> =>
  new AuthClient(connect(server)).login('root', password);

/** Starts stopped members with the flag, while an anonymous client polls them. */
async function expectClosedStart(servers: readonly ServerProcess[]): Promise<void> {
  const anonymous = new AnonymousClient(5);
  onTestFinished(() => anonymous.stop());
  for (const { name, endpoint } of servers) anonymous.poll(name, endpoint);
  await Promise.all(servers.map((server) => server.restart([flagFor(`${PASSWORD}\n`)])));
  await expect.poll(() => anonymous.refusedBy.size).toBe(servers.length);
  await anonymous.stop();
  expect(anonymous.served).toEqual([]);
  for (const server of servers) {
    await (await login(server)).call('UserList');
    expect((await fetch(`${server.clientUrl}/readyz`)).status).toBe(200);
    expect(server.logTail(1000)).not.toMatch(/hörse|bypasses/);
  }
}

test('three members that start together serve no anonymous request', async () => {
  const cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--bcrypt-cost=4']);
  onTestFinished(() => cluster.stop());
  const servers = cluster.members.map(({ server }) => server);
  await Promise.all(servers.map((server) => server.kill()));
  await expectClosedStart(servers);
});

// Beside an older etcd the start fails: see auth-mix.long.test.ts.

test.skipIf(lacks(ETCD, FIXED_ETCD))('an etcd member applies the entries too', async () => {
  const cluster = await TestCluster.start(['quorate', 'etcd'], ['--bcrypt-cost=4']);
  onTestFinished(() => cluster.stop());
  const [own, etcd] = cluster.members;
  await own!.server.kill();
  await expectClosedStart([own!.server]);
  await login(etcd!.server);
  await expectError(etcd!.client.range({ key: 'a' }), 'UserEmpty');
});

test('a backup without authentication is restored with it', async () => {
  mkdirSync(`${dir}/backup`);
  const server = await start(`--backup-to=file://${dir}/backup`, `--restore-from=file://${dir}/backup`);
  await connect(server).put({ key: 'a', value: 'b' });
  server.signal('SIGTERM');
  await server.exited();
  rmSync(server.dataDir, { recursive: true });
  await expectClosedStart([server]);
  expect((await connect(server).range({ key: 'a' }, (await login(server)).options)).kvs).toHaveLength(1);
});

test.each([
  ['another password', 'earlier', {}],
  ['no password', '', { options: { no_password: true } }],
])("while authentication is off, a root with %s gets the file's", async (_, password, more) => {
  const server = await start();
  await new AuthClient(connect(server)).addUser('root', password, more);
  await server.kill();
  await expectClosedStart([server]);
});

test('where authentication is on, neither another password nor a missing file has an effect', async () => {
  const server = await start(flagFor(PASSWORD));
  for (const content of ['another', undefined]) {
    await server.kill();
    await server.restart([flagFor(content)]);
    await login(server);
    await expectError(login(server, 'another'), 'AuthFailed');
  }
});

test.each(['utf8', 'utf16le'] as const)(
  'a byte-order mark and CRLF in %s are not part of the password',
  async (encoding) => {
    const server = await start(flagFor(Buffer.from(`\uFEFF${PASSWORD}\r\n`, encoding)));
    await expect(login(server)).resolves.toBeDefined();
  },
);

test.each([
  ['ENOENT', undefined],
  ['is empty', '\n'],
  ['ends with a space', 'secret \n'],
  ['not valid UTF-8', Uint8Array.of(0xff)],
  ['72 bytes', 'x'.repeat(73)],
])('an unusable file ends the start: %s', async (cause, content) => {
  await expect(start(flagFor(content))).rejects.toThrow(new RegExp(`--root-password-file=.*${cause}`));
});
