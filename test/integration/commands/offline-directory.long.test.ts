/** `snapshot save --data-dir` and `inspect` read all data in a directory of quorate or etcd, and leave it unchanged. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { StoredSurvivors } from '#tools/cli/cluster/survivors.ts';
import type { ClusterSettings } from '#tools/cluster/settings.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import { readEverything, writeRichData } from '../../support/rich-data.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

vi.setConfig({ testTimeout: 120_000 });

const available = !lacks(ETCD);

const dir = tempDir('offline-directory-', afterAll);

withBundleForFile();

type Everything = Awaited<ReturnType<typeof readEverything>>;

async function everythingOf(server: ServerProcess): Promise<Everything> {
  const client = new RawClient(server.endpoint);
  return readEverything(client).finally(() => client.close());
}

function contentsOf(dataDir: string): string[] {
  const files = readdirSync(dataDir, { recursive: true, withFileTypes: true }).filter((file) => file.isFile());
  return files
    .map((file) => join(file.parentPath, file.name))
    .map((path) => `${path} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`)
    .sort();
}

test.each([['quorate', startQuorate], ...(available ? [['etcd', startEtcd] as const] : [])] as const)(
  '`snapshot save --data-dir` and `inspect` read all data of a killed %s member and change nothing',
  async (kind, start) => {
    const dataDir = join(dir, kind);
    const server = await start({ dataDir });
    const client = new RawClient(server.endpoint);
    await writeRichData(client);
    client.close();
    const before = await everythingOf(server);
    const file = join(dir, `${kind}.db`);

    const refused = await runQuorate('snapshot', 'save', '--data-dir', dataDir, file);
    expect([refused.exitCode, refused.error]).toEqual([
      1,
      expect.stringMatching(/^Error: data directory .* is in use by another process/),
    ]);
    server.signal('SIGKILL');
    await server.exited();

    const bytes = contentsOf(dataDir);
    await quorateOutput('snapshot', 'save', '--data-dir', dataDir, file);
    expect(JSON.parse(await quorateOutput('inspect', dataDir, '-w', 'json'))).toMatchObject({
      directories: [{ directory: dataDir, revision: Number(before.revision) }],
      newest: [dataDir],
    });
    const partial = await runQuorate('inspect', dataDir, join(dir, 'none'));
    expect([partial.exitCode, partial.out]).toEqual([
      1,
      expect.stringContaining('cannot tell which is newest: 1 of 2'),
    ]);
    expect(JSON.parse((await runQuorate('inspect', dataDir, join(dir, 'none'), '-w', 'json')).out)).toMatchObject({
      newest: [],
    });
    expect(contentsOf(dataDir)).toEqual(bytes);
    expect(readdirSync(dir).sort()).toEqual(
      readdirSync(dir)
        .filter((name) => !/\.(work|part)$/.test(name))
        .sort(),
    );

    const restored = join(dir, `${kind} restored`);
    await quorateOutput('snapshot', 'restore', file, '--data-dir', restored, '--initial-cluster-token', kind);
    const again = await startQuorate({ dataDir: restored, readyTimeoutMs: 60_000 });
    const { alarms, ...found } = await everythingOf(again);
    // Alarms belong to members, and the restored cluster has new members.
    expect(alarms).toHaveLength(before.alarms.length);
    expect({ ...found, alarms: before.alarms }).toEqual(before);
    await again.stop();
  },
);

test('`snapshot save --data-dir` and `inspect` exit with code 1 and an error for a path that is not a data directory', async () => {
  const { exitCode, error } = await runQuorate(
    'snapshot',
    'save',
    '--data-dir',
    join(dir, 'none'),
    join(dir, 'none.db'),
  );
  expect([exitCode, error]).toEqual([1, `Error: ${join(dir, 'none')} is no data directory: it has no folder member`]);
  const inspected = await runQuorate('inspect', join(dir, 'none'));
  expect([inspected.exitCode, inspected.out]).toEqual([1, expect.stringContaining('no directory could be read')]);
});

test('the empty database that a failed join leaves is no state, and does not hide the newest directory', async () => {
  const blank = join(dir, 'blank');
  await expect(startQuorate({ dataDir: blank, flags: ['--initial-cluster-state=existing'] })).rejects.toThrow(
    'names no other member',
  );
  const saved = await runQuorate('snapshot', 'save', '--data-dir', blank, join(dir, 'blank.db'));
  expect([saved.exitCode, saved.error]).toEqual([1, expect.stringContaining(`${blank} holds no state`)]);
  const alone = await runQuorate('inspect', blank);
  expect([alone.exitCode, alone.out]).toEqual([1, expect.stringContaining('no directory could be read')]);

  const used = join(dir, 'used');
  await (await startQuorate({ dataDir: used })).stop();
  expect(await quorateOutput('inspect', blank, used)).toContain(`newest: ${used}`);

  const warnings: string[] = [];
  const report = { say: () => {}, note: () => {}, warn: (line: string) => warnings.push(line) };
  const survey = (...paths: string[]) => new StoredSurvivors(paths, {} as ClusterSettings, {}, report).survey();
  await expect(survey(blank)).rejects.toThrow('nothing has survived here');
  expect(warnings).toEqual([expect.stringContaining(`${blank} holds no state`)]);
  expect(await survey(blank, used)).toMatchObject({ candidates: [{ source: used }], newest: used });
});
