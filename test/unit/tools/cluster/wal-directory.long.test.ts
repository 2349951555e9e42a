/** The commands with a separate `wal-dir`. No member runs. */
import { globSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import * as files from '#tools/cluster/files.ts';
import { quorateOutput } from '../../../support/run-subcommand.ts';
import { Folder } from './folder.ts';

vi.setConfig({ testTimeout: 120_000 });
vi.mock('#tools/cluster/preflight.ts');
vi.mock('#tools/cluster/files.ts', { spy: true });
vi.mock('#tools/cli/cluster/cluster-client.ts', async (original) => ({
  ...(await original<object>()),
  ClusterClient: class {
    observe = () => Promise.reject(new Error('down'));
  },
}));

const INIT = ['init', '--name=q1', '--address=127.0.0.1'];

async function inspect(...args: string[]): Promise<{ clusterId: string; revision: number }> {
  return JSON.parse(await quorateOutput('inspect', ...args, '-w', 'json')).directories[0];
}

async function initialized(wal: string) {
  const folder = new Folder();
  const [dataDir, option] = [join(folder.dir, 'data'), `--wal-dir=${join(folder.dir, wal)}`];
  expect(await folder.run(...INIT, option)).toMatchObject({ exitCode: 0 });
  const find = (pattern: string) => globSync(pattern, { cwd: folder.dir }).map((path) => join(folder.dir, path));
  return { folder, dataDir, find, current: () => inspect(dataDir, option) };
}

test.for(['wal', 'data/log'])('recover replaces the WAL in %s, and the old data stays readable', async (wal) => {
  const { folder, find, current } = await initialized(wal);
  const { clusterId } = await current();
  expect(await folder.run('recover', '--apply')).toMatchObject({ exitCode: 0 });
  expect(folder.read('quorate.yaml')).toContain('wal-dir:');
  expect(find('data/member/wal')).toEqual([]);
  expect((await current()).revision).toBeGreaterThan(1e9);
  expect(await inspect(...find('data.before-*'))).toMatchObject({ clusterId, revision: 1 });
});

test('a recovery that ends between the WAL and the data is repeated', async () => {
  const { folder, find, current } = await initialized('wal');
  vi.mocked(files.chownTree).mockImplementationOnce(() => expect.fail('interrupted'));
  expect((await folder.run('recover', '--apply')).error).toContain('interrupted');
  expect([find('data').length, find('wal/*.wal').length]).toEqual([0, 1]);
  expect((await folder.run('recover', '--apply')).out).toContain(`revision 1 from ${find('data.before-*').join()}`);
  expect((await current()).revision).toBeGreaterThan(1e9);
});

test("--wal-dir takes neither data from its WAL, nor another member's WAL, nor an unmounted volume", async () => {
  const { folder, dataDir } = await initialized('wal');
  const other = `--wal-dir=${folder.dir}/other`;
  expect((await folder.run('recover', other)).error).toContain('has its WAL elsewhere');
  rmSync(dataDir, { recursive: true });
  mkdirSync(join(folder.dir, 'other'));
  folder.write('other/0.wal', '');
  expect((await folder.run('recover', other)).error).toContain("may be another member's");
  expect((await new Folder().run(...INIT, `${other}/volume/wal`)).error).toContain('volume is mounted');
});
