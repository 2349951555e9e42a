/**
 * Recorded data directories of each release open with all their data (test/releases/record-directory.ts). They have history, leases,
 * users and roles, and writes that only the WAL holds. The JSON file is a digest of what the writing release read from them.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { isGuard } from '#adapters/storage/bbolt/guard.ts';
import { unpack } from '../../releases/archive.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { digestOf } from '../../support/everything-digest.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { RECORDED_RELEASES } from '../../support/released-quorate.ts';
import { readEverything } from '../../support/rich-data.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';

vi.setConfig({ testTimeout: 120_000 });

const RELEASES = join(import.meta.dirname, '../../releases');
const releases = readdirSync(RELEASES)
  .filter((file) => file.endsWith('.json'))
  .map((file) => file.slice(0, -'.json'.length));

let dir: string;

withBundleForFile();
beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), 'earlier-releases-'));
});
afterAll(() => rmSync(dir, { recursive: true, force: true }));

/** Unpacks the directory again. */
function unpacked(release: string, name: string): string {
  const dataDir = join(dir, name);
  rmSync(dataDir, { recursive: true, force: true });
  unpack(join(RELEASES, `${release}-${name}.tar.gz`), dir);
  return dataDir;
}

async function found(dataDir: string): Promise<object> {
  const server = await startQuorate({ dataDir, readyTimeoutMs: 60_000 });
  const client = new RawClient(server.endpoint);
  try {
    return digestOf(await readEverything(client));
  } finally {
    client.close();
    await server.stop();
  }
}

test('a data directory of each release and storage format is recorded', () =>
  expect(releases).toEqual(expect.arrayContaining([...RECORDED_RELEASES, 'format-2'])));

describe.each(releases)('data written by release %s', (release) => {
  const expected = JSON.parse(readFileSync(join(RELEASES, `${release}.json`), 'utf8')) as Record<string, object>;

  test.each(Object.entries(expected))('the %s data directory opens with all its data', async (name, everything) => {
    const dataDir = unpacked(release, name);
    // The second start reads what the first has converted.
    for (const start of ['first', 'second']) expect(await found(dataDir), `${start} start`).toEqual(everything);
    expect(isGuard(new NodeFileSystem(), join(dataDir, 'member/snap/db'))).toBe(true);
  });

  test.each(Object.entries(expected))(
    'a snapshot saved from the %s data directory has all its data',
    async (name, everything) => {
      const file = join(dir, `${release} ${name}.db`);
      await quorateOutput('snapshot', 'save', '--data-dir', unpacked(release, name), file);
      const restored = join(dir, `${release} ${name} from the snapshot`);
      await quorateOutput('snapshot', 'restore', file, '--data-dir', restored, '--initial-cluster-token', name);
      expect(await found(restored)).toEqual(everything);
    },
  );
});
