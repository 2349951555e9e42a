/** Nothing that a release offered may disappear. The lists in test/releases/interface are recorded from the releases; do not edit them. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { parseCommandLine } from '../../../src/config/command-line.ts';
import { startServer } from '../../../src/embed.ts';
import { createLogger } from '../../../src/observability/logger.ts';
import { Checkout } from '../../releases/interface/checkout.ts';
import { KINDS, type PublicInterface, readInterface } from '../../releases/interface/read-interface.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { quorateCommand } from '../../support/quorate-process.ts';

const REPO = join(import.meta.dirname, '../../..');
const LISTS = join(REPO, 'test/releases/interface');

const releases = readdirSync(LISTS)
  .filter((file) => file.endsWith('.json'))
  .map((file) => ({
    version: file.slice(0, -'.json'.length),
    lists: JSON.parse(readFileSync(join(LISTS, file), 'utf8')) as PublicInterface,
  }));

let present: PublicInterface;

withBundleForFile();
beforeAll(async () => {
  const knownRoutes = releases.flatMap(({ lists }) => lists.routes);
  const unknownRoutes = [
    'client GET /never',
    'client POST /v3/kv/never',
    'client GET /ui/api/never',
    'peer GET /never',
  ];
  present = await readInterface(new Checkout(REPO, quorateCommand()), [...knownRoutes, ...unknownRoutes]);
});

describe.each(releases)('the public interface of release $version', ({ lists }) => {
  test.each(KINDS)('all %s still exist', (kind) => {
    expect(lists[kind].length).toBeGreaterThan(10);
    expect(lists[kind].filter((entry) => !present[kind].includes(entry))).toEqual([]);
  });
});

test('the route probe does not report a route that the server lacks', () => {
  expect(present.routes.filter((route) => route.endsWith('/never'))).toEqual([]);
});

test('a program written for src/embed.ts of 0.1.0 runs, and its onSnapshotStored is not called', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'released-embedding-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const flags = [
    `--data-dir=${dir}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
    '--v2-deprecation=not-yet',
  ];
  const command = parseCommandLine(flags, {}, (path) => readFileSync(path, 'utf8'));
  if (command.kind !== 'run') throw new Error(`the flags were refused: ${JSON.stringify(command)}`);
  const callback = vi.fn<() => void>();
  // An object literal, so that the type check fails if an option is removed.
  const server = await startServer(command.config, {
    logger: createLogger({ level: 'error' }),
    onFatal: callback,
    onSnapshotStored: callback,
    onRemoved: callback,
    transport: 'h2',
  });
  try {
    const url = `http://127.0.0.1:${server.clientPorts[0]}/v3/kv/put`;
    expect((await http(url, { method: 'POST', body: '{"key":"YQ=="}' })).status).toBe(200);
  } finally {
    await server.stop();
  }
  expect(callback).not.toHaveBeenCalled();
});
