/** `recover` on real directories and backups. No member runs. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { generationText, objectText } from '#adapters/backup/names.ts';
import { nameWithin } from '#adapters/backup/read-chain.ts';
import { seal } from '#adapters/backup/sealed.ts';
import { bootstrapDirectory, directoryAccess } from '#member/offline/offline-member.ts';
import { REVISIONS_AHEAD } from '#member/restore/restore-backup.ts';
import { StoredSurvivors } from '#tools/cli/cluster/survivors.ts';
import { folderHost } from '#tools/cluster/folder-host.ts';
import { layoutOf, type Host } from '#tools/cluster/host.ts';
import { init } from '#tools/cluster/init.ts';
import { acceptsConnections } from '#tools/cluster/preflight.ts';
import { readRecord, writeRecord, type RecoverRecord } from '#tools/cluster/record.ts';
import { ownDirectories, planRecovery, recover, type RecoveryRequest, type Survivors } from '#tools/cluster/recover.ts';
import { BACKUP, chooseCandidate, maybeNewer, type Candidate } from '#tools/cluster/recovery-plan.ts';
import { newCa } from '#tools/cluster/settings.ts';
import { Setup } from '#tools/cluster/setup.ts';
import type { ClusterApi, ListedMember } from '#tools/cluster/view.ts';
import { lacks, LINUX } from '../../../support/needs.ts';
import { runQuorate } from '../../../support/run-subcommand.ts';
import { tempDir } from '../../../support/temp-dir.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
vi.mock('#tools/cluster/preflight.ts', () => ({
  acceptsConnections: vi.fn<() => Promise<boolean>>(() => Promise.resolve(false)),
  checkPorts: () => Promise.resolve(),
  checkNotDialed: () => Promise.resolve(),
  checkDiskSpace: () => {},
  warnOfSmallVolume: () => {},
}));

const SILENT = { say: () => {}, note: () => {}, warn: () => {} };
const PEER_URL = 'https://localhost:2380';
const work = tempDir('quorate-recover-', afterAll);
const newPath = (): string => join(mkdtempSync(join(work, 'each-')), 'data');
const offline = (dataDir: string) => ({ dataDir, walDir: '', workDir: newPath(), committedOnly: false });
const listed = (name: string): ListedMember => ({
  id: name.slice(1),
  name,
  peerUrls: [],
  clientUrls: [],
  isLearner: false,
});
afterEach(() => void vi.restoreAllMocks());

/** A folder with a CA, and the command that recovers there. */
async function folder() {
  const dir = dirname(newPath());
  const { caCertificates, caKey } = await newCa();
  mkdirSync(join(dir, 'pki'));
  writeFileSync(join(dir, 'pki/ca.crt'), caCertificates);
  writeFileSync(join(dir, 'ca.key'), caKey);
  return { dir, command: ['recover', '--dir', dir, '--name', 'q1', '--address', '127.0.0.1', '--apply'] };
}

describe('the surviving states', () => {
  /** At revision 1, as is every snapshot of the backups, whatever its name says. */
  const original = newPath();
  const snapshot = newPath();
  beforeAll(async () => {
    await bootstrapDirectory(original, 'q1', PEER_URL, 'token');
    await directoryAccess.saveDirectory(offline(original), snapshot, () => {});
  });

  const generationOf = (number: number) => ({ number, tag: String(number).repeat(8), key: 'plain' });

  /** Adds a snapshot to the generation with this number. */
  async function extend(url: string, number: number, revision: number, timeMs: number, index = 9): Promise<void> {
    const end = { index, term: 2, revision, timeMs, mark: undefined };
    const name = objectText({ kind: 'snapshot', generation: generationOf(number), end });
    const path = join(fileURLToPath(url), name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, await buffer(seal(nameWithin(name), undefined, [readFileSync(snapshot)])));
  }

  /** One generation per revision, the newest last. */
  async function backupOf(...revisions: number[]): Promise<string> {
    const url = `file://${newPath()}`;
    for (const [at, revision] of revisions.entries()) await extend(url, at + 1, revision, 1000 * (at + 1));
    return url;
  }

  /** Resolves to a function that runs `recover` on a new machine. */
  async function machineFor(url: string) {
    vi.spyOn(Setup.prototype, 'backupSteps').mockReturnValue([]);
    const { dir, command } = await folder();
    writeFileSync(join(dir, 'settings'), `backup-to: "${url}"\nbackup-interval: 100ms`);
    const run = (...more: string[]) =>
      runQuorate(...command, '--settings', join(dir, 'settings'), '--gone=q1', ...more);
    return { dir, run };
  }

  async function restored(from: string, dirs: string[], url = '', generation?: string) {
    const settings = { caCertificates: '', caKey: '', options: { 'backup-to': url }, environment: {} };
    const survivors = new StoredSurvivors(dirs, settings, { generation }, SILENT);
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

  test('the voters are read from each state that may be newer than the chosen one', async () => {
    const options = { 'backup-to': await backupOf(5, 9) };
    const settings = { caCertificates: '', caKey: '', options, environment: {} };
    const survivors = new StoredSurvivors(
      [original],
      settings,
      { generation: generationText(generationOf(1)) },
      SILENT,
    );
    const survey = await survivors.survey();
    const sources = maybeNewer(survey, chooseCandidate(survey, BACKUP) as Candidate);
    expect(sources).toEqual([original, BACKUP]);
    for (const source of sources) expect(await survivors.votersOf(source)).toMatchObject([{ peerUrls: [PEER_URL] }]);
  });

  test('of two branches that both continued, only a named one is taken, and the new data records it', async () => {
    const url = await backupOf(5, REVISIONS_AHEAD + 5);
    await extend(url, 1, 25, 3000, 29);
    await extend(url, 2, REVISIONS_AHEAD + 6, 4000, 10);
    const { dir, run } = await machineFor(url);
    expect((await run()).error).toMatch(/Warning: .*g00000001.*g00000002[^]*Error: cannot tell/);
    expect((await run('--from=backup')).error).toMatch(/Error: .*--generation/);
    expect((await run('--generation=g00000001')).out).toContain('up to revision 25 ');
    expect(readFileSync(join(dir, 'data/member/origin'), 'utf8')).toBe('origin-1111-25-25\n');
  });

  test.for([
    ['', /Warning: the cluster has no backup/],
    [`file://${newPath()}`, /Warning: unless the backup's volume is mounted/],
  ] as const)('a recovery warns if the new cluster will not continue the backup (%#)', async ([url, warning]) => {
    const { run } = await machineFor(url);
    expect(await run('--from', original)).toMatchObject({ exitCode: 0, error: expect.stringMatching(warning) });
  });

  test('a backup that grows meanwhile is not replaced', async () => {
    const url = await backupOf(5);
    const { dir, run } = await machineFor(url);
    const { memberId } = await directoryAccess.summarize(offline(original));
    for (const name of ['writer-1-ff', `writer-2-${memberId}`])
      writeFileSync(join(fileURLToPath(url), generationText(generationOf(1)), name), '');
    const write = { name: 'Write', run: () => extend(url, 1, 6, 2000, 10) };
    vi.spyOn(Setup.prototype, 'backupSteps').mockReturnValue([write]);
    expect((await run()).error).toMatch(/Error: .*ends in 1111 .*g00000001.* its leader q1, so it has a quorum/);
    expect(existsSync(join(dir, 'data'))).toBe(false);
  });

  test('--at-revision takes an earlier state, and --at-time does not stop at a gap', async () => {
    const option = '--at-revision=5';
    const url = await backupOf(5);
    await extend(url, 1, 25, 3000, 29);
    const { dir, run } = await machineFor(url);
    expect((await run(option, '--from', original)).error).toContain('needs --from backup');
    expect((await run('--at-time=1970-01-01T00:00:01.5Z')).error).toMatch(
      /has a gap after revision 5.*--at-revision=5/,
    );
    expect((await run('--at-time=10m')).error).toMatch(/another state in each run.*--at-time=\d{4}-/);
    expect((await run(option)).out).toContain('up to revision 5 from backup');
    expect(readFileSync(join(dir, 'data/member/origin'), 'utf8')).toBe('origin-1111-5-25\n');
  });

  test('a snapshot file is a source, but is not ordered among others', async () => {
    const { dir, run } = await machineFor(await backupOf(50));
    expect((await run(snapshot)).error).toContain('choose one with --from');
    expect((await run('--from', snapshot)).out).toContain(`up to revision 1 from ${snapshot}`);
    const { revision } = await directoryAccess.summarize(offline(join(dir, 'data')));
    expect(revision).toBeGreaterThanOrEqual(REVISIONS_AHEAD + 50);
    expect(readFileSync(join(dir, 'data/member/origin'), 'utf8')).toBe('origin-1111-1-50\n');
  });

  test.for([
    ['missing', () => `${newPath()}/unmounted/backup`],
    ['a bare mount point', () => dirname(newPath())],
  ] as const)('a backup whose folder is %s is given up only with --from', async ([, pathOf]) => {
    const { dir, run } = await machineFor(`file://${pathOf()}`);
    expect((await run()).error).toMatch(/Error: the backup cannot be read .*no other state/);
    expect((await run(original)).error).toMatch(new RegExp(`Error: the backup cannot be read .*--from ${original}`));
    expect(existsSync(join(dir, 'data'))).toBe(false);
    expect((await run('--from', original)).out).toContain(`up to revision 1 from ${original}`);
  });

  test('an encrypted backup is not continued without a key', async () => {
    const url = await backupOf(1);
    const plain = join(fileURLToPath(url), generationText(generationOf(1)));
    renameSync(plain, plain.replace(/plain$/, 'a'.repeat(16)));
    expect((await (await machineFor(url)).run('--from', original)).error).toMatch(/Error: .*--backup-key-file/);
  });

  test('only committed entries are promised', async () => {
    const found = await directoryAccess.summarize(offline(original));
    const summarize = vi
      .spyOn(directoryAccess, 'summarize')
      .mockImplementation(({ committedOnly }) =>
        Promise.resolve({ ...found, commitIndex: 7, index: 15, revision: committedOnly ? 4 : 12 }),
      );
    const { out } = await (await machineFor('')).run(original).finally(() => summarize.mockRestore());
    expect(out).toContain('up to revision 4 ');
  });

  test('of two open histories, one is taken only by name, and the named one is shown', async () => {
    const url = await backupOf(5, 2);
    await expect(restored(BACKUP, [], url)).rejects.toThrow('--generation');
    const generation = generationText(generationOf(1));
    expect((await restored(BACKUP, [], url, generation)).chosen).toMatchObject({ generation, revision: 5 });
  });
});

describe('a second run', () => {
  const OTHER = '/mnt/other';

  /** A machine with a backup at revision 70, and a directory at 80. Its member lists `members`. */
  async function machineWith(members: readonly ListedMember[] = [], overrides: Partial<Host> = {}) {
    const host = { ...folderHost(newPath(), [], SILENT), stop: () => Promise.resolve(), ...overrides };
    const view = { clusterId: 'c', hasQuorum: false, members };
    const api = {
      observe: () => Promise.resolve(view),
    } as unknown as ClusterApi;
    const warnings: string[] = [];
    const report = { ...SILENT, warn: (line: string) => void warnings.push(line) };
    const context = { host, report, timeoutMs: 0, connect: () => api };
    const settings = { ...(await newCa()), options: {}, environment: {} };
    const newSetup = () => new Setup(context, { name: 'q1', address: 'q1', port: 2379, extraNames: [] }, settings);
    const candidates = [
      { source: BACKUP, revision: 70, detail: '' },
      { source: OTHER, revision: 80, detail: '' },
    ];
    const survivors: Survivors = {
      survey: () => Promise.resolve({ candidates, newest: OTHER }),
      rehearse: ({ revision = 0 }) => Promise.resolve({ revision, voters: [listed('q2')] }),
      growth: () => Promise.resolve([]),
      votersOf: () => Promise.resolve([listed('q2')]),
      restore: (candidate, { dataDir }) => {
        mkdirSync(join(dataDir, 'member'), { recursive: true });
        writeFileSync(join(dataDir, 'source'), candidate.source);
        return survivors.rehearse(candidate);
      },
    };
    const request = (gone: string[], from?: string, endpoints: string[] = []): RecoveryRequest => ({
      survivors,
      from,
      choice: String(from),
      gone,
      endpoints,
      onSurvey() {},
    });
    const run = (...args: Parameters<typeof request>) => recover(newSetup(), request(...args));
    /** Leaves the record as a kill in the last step does. */
    const interrupt = (): void =>
      writeRecord(host.layout, { ...(readRecord(host.layout) as RecoverRecord), isDone: false });
    return { host, api, view, newSetup, survivors, request, run, interrupt, warnings, dataDir: host.layout.dataDir };
  }

  test('init does not start what a refused recovery has restored', async () => {
    const { newSetup, run, dataDir } = await machineWith();
    await init(newSetup(), (dir) => Promise.resolve(void mkdirSync(join(dir, 'member'), { recursive: true })));
    rmSync(dataDir, { recursive: true });
    await expect(run([])).rejects.toThrow('--gone q2');
    await expect(init(newSetup(), () => expect.unreachable())).rejects.toThrow('has lost');
    expect([existsSync(dataDir), existsSync(`${dataDir}.new`)]).toEqual([false, false]);
  });

  test('an interrupted recovery is completed only until its cluster has grown', async () => {
    const [alone, grown] = [await machineWith([listed('q1')]), await machineWith([listed('q1'), listed('q2')])];
    for (const { run, interrupt } of [alone, grown]) {
      await run(['q2']);
      interrupt();
    }
    expect((await alone.run([])).revision).toBe(80);
    await expect(grown.run([])).rejects.toThrow('--gone q2');
  });

  test('an interrupted recovery is not completed while the old cluster serves', async () => {
    const { run, interrupt, view } = await machineWith([listed('q2')]);
    await run(['q2']);
    interrupt();
    view.hasQuorum = true;
    await expect(run(['q2'], undefined, ['https://q2:2379'])).rejects.toThrow('serves with a quorum');
  });

  test('an interrupted recovery is completed if its own member begins to serve meanwhile', async () => {
    const { run, interrupt, view } = await machineWith([{ ...listed('q1'), peerUrls: ['https://q1:2380'] }]);
    await run(['q2']);
    interrupt();
    view.hasQuorum = true;
    expect((await run(['q2'], undefined, ['https://q1:2379'])).revision).toBe(80);
  });

  test('a recovery whose member failed to start is not completed while the old cluster serves', async () => {
    const { host, run, view } = await machineWith([listed('q2')], { isManaged: true, isFailing: () => true });
    await expect(run(['q2'], undefined, ['https://q2:2379'])).rejects.toThrow('exits at each start');
    expect(readRecord(host.layout)?.endpoints).toEqual(['https://q2:2379']);
    view.hasQuorum = true;
    await expect(run(['q2'], undefined, ['https://q2:2379'])).rejects.toThrow('serves with a quorum');
  });

  test('an interrupted recovery is not completed once its stopped member lists other voters', async () => {
    const { run, interrupt, api, survivors } = await machineWith();
    await run(['q2']);
    interrupt();
    api.observe = () => Promise.reject(new Error('down'));
    expect((await run([])).revision).toBe(80);
    interrupt();
    survivors.votersOf = () => Promise.resolve([listed('q1'), listed('q2')]);
    await expect(run([])).rejects.toThrow('--gone q2');
  });

  test('an interrupted recovery is not completed while its member can be neither reached nor read', async () => {
    const { host, run, interrupt, api, survivors } = await machineWith();
    await run(['q2']);
    interrupt();
    api.observe = () => Promise.reject(new Error('down'));
    survivors.votersOf = () => Promise.reject(new Error('in use'));
    await expect(run([])).rejects.toThrow('cannot be read (in use)');
    expect(readRecord(host.layout)).toMatchObject({ isDone: false });
  });

  test('a superseded directory is still a survivor after a second interruption', async () => {
    const { run, interrupt, newSetup, request } = await machineWith();
    await run(['q2'], BACKUP);
    interrupt();
    const setup = newSetup();
    vi.spyOn(setup, 'writeConfiguration').mockImplementation(() => {
      throw new Error('interrupted');
    });
    await expect(recover(setup, request(['q2'], OTHER))).rejects.toThrow('interrupted');
    expect(ownDirectories(setup).map((dir) => readFileSync(join(dir, 'source'), 'utf8'))).toEqual([BACKUP]);
  });

  test('a paused member is not started beside a cluster that has left it out', async () => {
    const resume = vi.fn<() => void>();
    const { host, run, view, dataDir } = await machineWith([listed('q2')], { resume });
    mkdirSync(join(dataDir, 'member'), { recursive: true });
    writeRecord(host.layout, { paused: [] });
    view.hasQuorum = true;
    await expect(run([], undefined, ['https://q2:2379'])).rejects.toThrow('serves with a quorum');
    expect([resume.mock.calls, readRecord(host.layout)?.paused]).toEqual([[], undefined]);
  });

  test('init records the cluster as soon as its data could serve', async () => {
    const { newSetup, dataDir } = await machineWith();
    const setup = newSetup();
    setup.context.report.say = (line) => expect(line).not.toContain('Start the member');
    const bootstrap = (dir: string) => Promise.resolve(void mkdirSync(join(dir, 'member'), { recursive: true }));
    await expect(init(setup, bootstrap)).rejects.toThrow('Start the member');
    rmSync(dataDir, { recursive: true });
    await expect(init(newSetup(), bootstrap)).rejects.toThrow('has lost');
  });

  test('an interrupted recovery is not completed with another --from', async () => {
    const { run, interrupt, dataDir } = await machineWith();
    await run(['q2'], BACKUP);
    interrupt();
    expect(await run(['q2'], OTHER)).toMatchObject({ source: OTHER, revision: 80 });
    expect(readFileSync(join(dataDir, 'source'), 'utf8')).toBe(OTHER);
  });

  test('--gone must name the voters of a newer state than the chosen one', async () => {
    const { run, survivors, warnings } = await machineWith();
    survivors.votersOf = (source) => Promise.resolve(source === OTHER ? [listed('q2'), listed('q4')] : []);
    await expect(run(['q2'], BACKUP)).rejects.toThrow('--gone q4');
    expect((await run(['q2', 'q4'], BACKUP, ['https://q5:2379'])).gone).toEqual(['q2', 'q4']);
    expect(warnings.at(-1)).toContain('no state lists a voter at https://q5:2379');
  });

  test('a dry run never disables the member, and starts the one that an interrupted run has stopped', async () => {
    const calls: string[] = [];
    const call = (name: string) => () => Promise.resolve(void calls.push(name));
    const service = { stop: call('stop'), pause: call('pause'), resume: () => void calls.push('resume') };
    const { newSetup, request, survivors, dataDir } = await machineWith([listed('q2'), listed('q3')], service);
    newSetup().writeConfiguration([]);
    mkdirSync(join(dataDir, 'member'), { recursive: true });
    // The member is asked for its WAL, and then for its quorum.
    vi.mocked(acceptsConnections).mockResolvedValueOnce(true).mockResolvedValueOnce(true);
    const survey = vi.spyOn(survivors, 'survey').mockReturnValueOnce(new Promise(() => {}));
    void planRecovery(newSetup(), request([], undefined, ['https://q1:2379']));
    await vi.waitFor(() => expect(survey).toHaveBeenCalled(), 60_000);
    expect(calls).toEqual(['pause']);
    // Only the running member listed q3.
    expect((await planRecovery(newSetup(), request([]))).obstacles.join()).toContain('--gone q2,q3');
    await planRecovery(newSetup(), request([]));
    expect(calls).toEqual(['pause', 'resume']);
  });

  test.skipIf(lacks(LINUX))("a link from the service's user does not redirect root's writes", async () => {
    const { run, survivors, dataDir } = await machineWith([], { serviceUser: () => userInfo() });
    const elsewhere = dirname(newPath());
    const restore = survivors.restore.bind(survivors);
    survivors.restore = (candidate, identity) => {
      if (existsSync(`${dataDir}.new`)) renameSync(`${dataDir}.new`, `${dataDir}.moved`);
      symlinkSync(elsewhere, `${dataDir}.new`);
      return restore(candidate, identity);
    };
    await run(['q2']);
    expect(readdirSync(elsewhere)).toEqual([]);
    expect(readdirSync(dataDir).sort()).toEqual(['member', 'source']);
    await expect(run(['q2'])).rejects.toThrow('data.new, which this command has not created');
  });

  test('the directory that an interrupted recovery has set aside is still a survivor', async () => {
    const { dir, command } = await folder();
    const [dataDir, asideDir] = [join(dir, 'data'), join(dir, 'data.before-1')];
    await bootstrapDirectory(asideDir, 'q1', 'https://127.0.0.1:2380', 'token');
    const record = { operation: 'recover', choice: '', source: BACKUP, revision: 7, voters: [], asideDir } as const;
    writeRecord(layoutOf(dir, dataDir), record);
    const { out } = await runQuorate(...command, '--from', dataDir, '-w', 'json');
    expect(JSON.parse(out)).toMatchObject({ source: asideDir, revision: 1 });
  });

  test('what an interrupted recovery has put in place neither hides the survivor nor passes for one', async () => {
    const { dir, command } = await folder();
    const layout = layoutOf(dir, join(dir, 'data'));
    await bootstrapDirectory(layout.dataDir, 'q1', 'https://127.0.0.1:2380', 'token');
    await runQuorate(...command);
    const record = { ...(readRecord(layout) as RecoverRecord), voters: [listed('q2')], isDone: false };
    writeRecord(layout, record);
    const changed = await runQuorate(...command, '--gone', 'q2', '--backup-to', `file://${dir}/other`);
    expect(changed.error).toContain('choose a state with --from');
    expect(changed.error).toContain(record.asideDir);
    expect((await runQuorate(...command, '--gone', 'q2', '--from', layout.dataDir)).error).toContain(
      'holds revision 1',
    );
    const again = [...command, '--from', String(record.asideDir)];
    expect((await runQuorate(...again)).error).toContain('--gone q2');
    expect((await runQuorate(...again, '--gone', 'q2')).out).toContain('up to revision 1 from');
    expect(readRecord(layout)).toMatchObject({ asideDir: record.asideDir });
  });

  test('a survivor in data.new is not deleted, and --generation excludes a directory', async () => {
    const { dir, command } = await folder();
    const survivor = join(dir, 'data.new/data');
    await bootstrapDirectory(survivor, 'q2', PEER_URL, 'token');
    const { error } = await runQuorate(...command, survivor);
    expect(error).toContain('move it');
    for (const words of [command, command.slice(0, -1)])
      expect((await runQuorate(...words)).error).toContain('move it');
    expect(existsSync(join(survivor, 'member'))).toBe(true);
    expect((await runQuorate(...command, '--from', work, '--generation', 'g1')).error).toContain('--generation');
  });
});
