/** --bootstrap-configmap against a mock of the API server. test/kind/chart.test.ts uses a real one. */
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { BootstrapRecord } from '#member/wiring/bootstrap-record.ts';
import { ConfigMap } from '#adapters/platform/config-map.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { bootstrap } from '#server/raft/bootstrap.ts';
import { CertificateFolder } from '../../../support/certificates.ts';

const account = new CertificateFolder();
let api: Server;
let data: Record<string, string> | undefined;
/** The API server refuses this many more requests. */
let refusals = 0;

beforeAll(async () => {
  const ca = await account.authority('cluster');
  account.write('ca.crt', ca.cert);
  account.write('token', 'secret\n');
  account.write('namespace', 'shop');
  const { cert, key } = await ca.issue('apiserver');
  api = createServer({ cert, key }, (request, response) => {
    void (request.method === 'PATCH' ? json(request) : Promise.resolve(undefined)).then((patch) => {
      const isKnown = request.url === '/api/v1/namespaces/shop/configmaps/record';
      if (refusals-- > 0 || !isKnown || request.headers.authorization !== 'Bearer secret')
        return response.writeHead(403).end('{"kind":"Status"}');
      if (patch !== undefined) data = { ...data, ...(patch as { data: typeof data }).data };
      return response.end(JSON.stringify({ kind: 'ConfigMap', data }));
    });
  });
  await once(api.listen(0, '127.0.0.1'), 'listening');
});
beforeEach(() => {
  data = undefined;
  refusals = 0;
});
afterAll(() => {
  api.close();
  account.remove();
});

function member(ordinal: number, members: number, more: readonly string[] = [], refreshMs?: number) {
  const url = (at: number) => `http://pod-${at}:2380`;
  const flags = [
    `--name=pod-${ordinal}`,
    `--data-dir=${mkdtempSync(join(account.dir, 'data-'))}`,
    `--initial-advertise-peer-urls=${url(ordinal)}`,
    `--initial-cluster=${Array.from({ length: members }, (_, at) => `pod-${at}=${url(at)}`).join()}`,
  ];
  const command = parseCommandLine([...flags, ...more], {}, () => '');
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  const { config } = command;
  const env = {
    KUBERNETES_SERVICE_HOST: '127.0.0.1',
    KUBERNETES_SERVICE_PORT: `${(api.address() as AddressInfo).port}`,
  };
  const stopping = new AbortController();
  const record = new BootstrapRecord(
    config,
    new ConfigMap('record', env, account.dir),
    silentLogger,
    stopping.signal,
    refreshMs,
  );
  onTestFinished(() => stopping.abort());
  const first = bootstrap(sha1, config.initialCluster, config.initialClusterToken, config.name);
  return { config, record, log: { ...first, cluster: { members: () => first.members } } };
}

async function bootstrapped(ordinal: number, members: number) {
  const { record, log } = member(ordinal, members);
  expect(await record.initialClusterState()).toBe('new');
  await record.add(log);
}

test('an initial member without data gets the cluster state "new" until the ConfigMap records it, and "existing" afterwards', async () => {
  for (const ordinal of [0, 1, 2]) {
    await bootstrapped(ordinal, 3);
    expect(await member(ordinal, 3).record.initialClusterState()).toBe('existing');
  }
});

test('a sole member without data refuses to start if the ConfigMap records that it has run', async () => {
  await bootstrapped(0, 1);
  await expect(member(0, 1).record.initialClusterState()).rejects.toThrow(
    /has no data, but ConfigMap record .* kubectl patch -n shop configmap record/,
  );
});

test('a pod added by raising the member count from 1 to 3 gets the cluster state "existing" from the ConfigMap', async () => {
  await bootstrapped(0, 1);
  expect(await member(1, 3).record.initialClusterState()).toBe('existing');
});

test('a refused read of the ConfigMap is retried, and is not treated as an empty record', async () => {
  await bootstrapped(0, 3);
  refusals = 2;
  expect(await member(0, 3).record.initialClusterState()).toBe('existing');
});

test('a member that bootstraps retries refused writes until the ConfigMap records it', async () => {
  const { record, log } = member(0, 3);
  refusals = 2;
  await record.add(log);
  expect(data).toEqual({ 'pod-0': log.clusterId.toString(16) });
});

test('a member with data starts while the API server refuses requests, and is recorded in the ConfigMap later', async () => {
  const { record, log } = member(0, 1);
  refusals = Infinity;
  await record.add({ ...log, hardState: { ...log.hardState, term: 2 } });
  expect(data).toBeUndefined();
  refusals = 0;
  await expect.poll(() => data).toHaveProperty('pod-0');
});

test('a running member refills an emptied ConfigMap with itself and the peers that have already run', async () => {
  const { record, log } = member(0, 3, [], 10);
  const members = log.members.map((each) => ({ ...each, clientURLs: each.name === 'pod-1' ? ['url'] : [] }));
  await record.add({ ...log, cluster: { members: () => members } });
  data = undefined;
  await expect.poll(() => Object.keys(data ?? {})).toEqual(['pod-0', 'pod-1']);
});

test('using the ConfigMap outside a pod fails with an error that names KUBERNETES_SERVICE_HOST', () => {
  expect(() => new ConfigMap('record', {})).toThrow('KUBERNETES_SERVICE_HOST is not set');
});

test('--bootstrap-configmap cannot be combined with discovery', () => {
  const command = parseCommandLine(['--bootstrap-configmap=a', '--discovery-srv=example.org'], {}, () => '');
  expect(command).toMatchObject({ kind: 'error', line: expect.stringContaining('--bootstrap-configmap') });
});
