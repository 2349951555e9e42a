/** `recover` on real directories and backups. No member runs. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { generationText, objectText } from '#adapters/backup/names.ts';
import { nameWithin } from '#adapters/backup/read-chain.ts';
import { seal } from '#adapters/backup/sealed.ts';
import { bootstrapDirectory, directoryAccess } from '#member/offline/offline-member.ts';
import { REVISIONS_AHEAD } from '#member/restore/restore-backup.ts';
import { StoredSurvivors } from '#tools/cli/cluster/survivors.ts';
import { folderHost } from '#tools/cluster/folder-host.ts';
import { writeRecord } from '#tools/cluster/record.ts';
import { recover, type Survivors } from '#tools/cluster/recover.ts';
import { BACKUP, chooseCandidate, type Candidate } from '#tools/cluster/recovery-plan.ts';
import { newCa } from '#tools/cluster/settings.ts';
import { Setup } from '#tools/cluster/setup.ts';
import type { ClusterApi, ListedMember } from '#tools/cluster/view.ts';
import { runQuorate } from '../../../support/run-subcommand.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
vi.mock('#tools/cluster/preflight.ts', () => ({
  acceptsConnections: () => Promise.resolve(false),
  checkPorts: () => Promise.resolve(),
  checkDiskSpace: () => {},
}));

const SILENT = { say: () => {}, note: () => {}, warn: () => {} };
const PEER_URL = 'https://localhost:2380';
const work = mkdtempSync(join(tmpdir(), 'quorate-recover-'));
const newPath = (): string => join(mkdtempSync(join(work, 'each-')), 'data');
const offline = (dataDir: string) => ({ dataDir, walDir: '', workDir: newPath(), committedOnly: false });
const listed = (name: string): ListedMember => ({ id: name, name, peerUrls: [], clientUrls: [], isLearner: false });
afterAll(() => rmSync(work, { recursive: true }));

describe('the surviving states', () => {
  /** At revision 1, as is every snapshot of the backups, whatever its name says. */
  const original = newPath();
  const snapshot = newPath();
  beforeAll(async () => {
    await bootstrapDirectory(original, 'q1', PEER_URL, 'token');
    await directoryAccess.saveDirectory(offline(original), snapshot, () => {});
  });

  const generationOf = (number: number) => ({ number, tag: String(number).repeat(8), key: 'plain' });

  /** One generation per revision, the newest last. */
  async function backupOf(...revisions: number[]): Promise<string> {
    const dir = newPath();
    for (const [at, revision] of revisions.entries()) {
      const end = { index: 9, term: 2, revision, timeMs: 1000 * (at + 1), mark: undefined };
      const name = objectText({ kind: 'snapshot', generation: generationOf(at + 1), end });
      mkdirSync(dirname(join(dir, name)), { recursive: true });
      writeFileSync(join(dir, name), await buffer(seal(nameWithin(name), undefined, [readFileSync(snapshot)])));
    }
    return `file://${dir}`;
  }

  async function restored(from: string, dirs: string[], url = '', generation?: string) {
    const settings = { caCertificates: '', caKey: '', options: { 'backup-to': url }, environment: {} };
    const survivors = new StoredSurvivors(dirs, settings, generation, SILENT);
    const chosen = chooseCandidate(await survivors.survey(), from) as Candidate;
    const dataDir = newPath();
    await survivors.restore(chosen, { dataDir, name: 'q1', peerUrl: PEER_URL, token: dataDir });
    return { chosen, dataDir, revision: (await directoryAccess.summarize(offline(dataDir))).revision };
  }

  test('a second recovery begins above the revisions of the first', async () => {
    const first = await restored(original, [original]);
    const fromBackup = await restored(BACKUP, [first.dataDir], await backupOf(1));
    expect(fromBackup.revision).toBeGreaterThanOrEqual(first.revision + REVISIONS_AHEAD);
    const fromDirectory = await restored(first.dataDir, [first.dataDir]);
    expect(fromDirectory.revision).toBeGreaterThanOrEqual(first.revision + REVISIONS_AHEAD);
  });

  test('a recovery from a directory begins above the revisions of every generation', async () => {
    const { revision } = await restored(original, [original], await backupOf(3 * REVISIONS_AHEAD, 50));
    expect(revision).toBeGreaterThanOrEqual(4 * REVISIONS_AHEAD);
  });

  test('a generation that began empty is taken only by name, and the named one is shown', async () => {
    const url = await backupOf(5, 1);
    await expect(restored(BACKUP, [], url)).rejects.toThrow('--generation');
    const generation = generationText(generationOf(1));
    expect((await restored(BACKUP, [], url, generation)).chosen).toMatchObject({ generation, revision: 5 });
  });
});

describe('the staged directory', () => {
  /** A machine whose recovery at revision 7 was interrupted. Its member lists `members`. */
  async function interrupted(members: readonly ListedMember[]) {
    const host = folderHost(newPath(), [], SILENT);
    const api = {
      observe: () => Promise.resolve({ clusterId: 'c', hasQuorum: false, members }),
    } as unknown as ClusterApi;
    const context = { host, report: SILENT, timeoutMs: 0, connect: () => api };
    const settings = { ...(await newCa()), options: {}, environment: {} };
    const setup = new Setup(context, { name: 'q1', address: 'q1', port: 2379, extraNames: [] }, settings);
    const survivors: Survivors = {
      survey: () => Promise.resolve({ candidates: [{ source: BACKUP, revision: 70, detail: '' }], newest: BACKUP }),
      rehearse: () => expect.unreachable(),
      restore: (_, { dataDir }) => {
        mkdirSync(join(dataDir, 'member'), { recursive: true });
        return Promise.resolve({ revision: 70, voters: [listed('q2')] });
      },
    };
    writeRecord(host.layout, { operation: 'recover', source: BACKUP, revision: 7, voters: [] });
    const run = (...gone: string[]) =>
      recover(setup, { survivors, from: undefined, gone, endpoints: [], onSurvey() {} });
    return { run, dataDir: setup.dataDir };
  }

  test('an interrupted recovery of the past does not start what a refused one has restored', async () => {
    const { run } = await interrupted([]);
    await expect(run()).rejects.toThrow('--gone q2');
    await expect(run()).rejects.toThrow('--gone q2');
    expect(await run('q2')).toEqual({ source: BACKUP, revision: 70, gone: ['q2'] });
  });

  test('an interrupted recovery is completed only until its cluster has grown', async () => {
    const [alone, grown] = [await interrupted([listed('q1')]), await interrupted([listed('q1'), listed('q2')])];
    for (const { dataDir } of [alone, grown]) mkdirSync(join(dataDir, 'member'), { recursive: true });
    expect((await alone.run()).revision).toBe(7);
    await expect(grown.run()).rejects.toThrow('--gone q2');
  });

  test('a survivor at that path is not deleted, and --generation excludes a directory', async () => {
    const dir = dirname(newPath());
    const survivor = join(dir, 'data.new');
    await bootstrapDirectory(survivor, 'q2', PEER_URL, 'token');
    const { caCertificates, caKey } = await newCa();
    mkdirSync(join(dir, 'pki'));
    writeFileSync(join(dir, 'pki/ca.crt'), caCertificates);
    writeFileSync(join(dir, 'ca.key'), caKey);
    const command = ['recover', '--dir', dir, '--name', 'q1', '--address', '127.0.0.1', '--apply'];
    const { error } = await runQuorate(...command, survivor);
    expect(existsSync(join(survivor, 'member'))).toBe(true);
    expect(error).toContain('move it');
    expect((await runQuorate(...command, '--from', work, '--generation', 'g1')).error).toContain('--generation');
  });
});
