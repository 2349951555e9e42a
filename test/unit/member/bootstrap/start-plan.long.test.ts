/** The planner's invariants in every combination of facts, and an interrupted start from every state of the table. */
import { dirname } from 'node:path';
import { describe, expect, test } from 'vitest';
import { messageOf } from '#core/base/thrown.ts';
import type { MemberState } from '#member/bootstrap/member-state.ts';
import { planStart, type StartConfig, type StartState } from '#member/bootstrap/start-plan.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import { membersAfter } from '#server/raft/forced-cluster.ts';
import { writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';
import { closeState, confStateOf, DATABASE_DIR, WAL_DIR } from './data-directory.ts';
import { CheckedDirectory, START_STATES, type StartCase } from './start-states.ts';

/** A power loss keeps a random part of the unsynced changes. A kill keeps all of them. */
const CRASHES = ['kill', 'crash'] as const;

/** Names that extend, or end like, those that a start deletes. */
const OPERATOR_COPIES = [
  ...['quorate-2.mdb', 'quorate.mdb', 'import.mdb', 'upgrade.mdb', 'taken.mdb', 'incoming-9.db'].flatMap((name) =>
    ['.bak', '-old'].map((suffix) => `${DATABASE_DIR}/${name}${suffix}`),
  ),
  `${WAL_DIR}/copy.tmp`,
  `${WAL_DIR}/copy.damaged`,
];

async function prepare({ parts }: StartCase, seed = 1): Promise<CheckedDirectory> {
  const directory = new CheckedDirectory(seed);
  for (const part of parts) await part(directory);
  if (directory.files.exists(DATABASE_DIR)) directory.files.syncDir(DATABASE_DIR);
  return directory;
}

function open(directory: CheckedDirectory, { flags, deps }: StartCase, logger = silentLogger): Promise<MemberState> {
  const platform = { ...directory.platform, takeOuterLock: () => () => {} };
  return directory.open(flags, undefined, { ...deps, platform, logger, clock: new NodeClock() });
}

function votersOf({ applied, entries, hardState }: MemberState): bigint[] {
  const committed = entries.filter(({ index }) => index > applied.index && index <= hardState.commit);
  return [...membersAfter(applied.confState, committed).voters];
}

/** Everything that decides how the member behaves after the start, or the reason for the refusal. */
async function outcomeOf(opening: Promise<MemberState>): Promise<object | string> {
  const state = await opening.catch(messageOf);
  if (typeof state === 'string') return state;
  const { memberId, clusterId, hardState, logStart, entries, applied, awaited, wantedIndexMin } = state;
  await closeState(state);
  const { repairs, ...markers } = state.directory.readMarkers();
  const openRepairs = [repairs?.pending, repairs?.rejoining].map((repair) => repair && { step: repair.step });
  const log = entries.map(({ index, term, data }) => `${index} ${term} ${Buffer.from(data).toString('hex')}`);
  return { memberId, clusterId, hardState, logStart, log, applied, awaited, wantedIndexMin, markers, openRepairs };
}

/** Yields the directory after each kind of crash in each operation of the start that changes or syncs a file. */
async function* crashedStarts(row: StartCase): AsyncGenerator<[CheckedDirectory, string]> {
  for (let step = 1; ; step++) {
    for (const crash of CRASHES) {
      const directory = await prepare(row, step);
      const { files } = directory;
      files.faults.powerLossAtStep = files.steps + step;
      await directory.untilPowerLoss(() => outcomeOf(open(directory, row)));
      if (!files.powerLost) return expect(step).toBeGreaterThan(1);
      files[crash]();
      yield [directory, `${crash} in operation ${step}`];
    }
  }
}

describe.each(Object.entries(START_STATES))('a start from the directory state "%s"', (_name, row) => {
  test(`takes the steps: ${row.steps}`, async () => {
    const steps: unknown[] = [];
    const logger: Logger = {
      ...silentLogger,
      debug: (message, fields) => {
        if (message === 'start step') steps.push(fields?.['step']);
      },
    };
    const outcome = await outcomeOf(open(await prepare(row), row, logger));
    expect(outcome).toEqual(row.refusal === undefined ? expect.any(Object) : expect.stringMatching(row.refusal));
    expect(steps.join(' ')).toBe(row.steps);
  });

  test("keeps the operator's own copies of database and WAL files", async () => {
    const directory = await prepare(row);
    const { files } = directory;
    const copies = OPERATOR_COPIES.filter((path) => files.exists(dirname(path)));
    for (const path of copies) writeFileAtomic(files, path, Uint8Array.of(1));
    await outcomeOf(open(directory, row));
    expect(copies.filter((path) => !files.exists(path))).toEqual([]);
  });

  test('reaches the same result after a crash in any file operation', async () => {
    const original = await prepare(row);
    const hadNoVote = original.real.read('rejoining') !== undefined && !row.steps.endsWith('force');
    const expected = await outcomeOf(open(original, row));
    for await (const [directory, label] of crashedStarts(row)) {
      const mark = directory.real.read('rejoining');
      if (hadNoVote) expect([mark?.isCertain, mark?.discardedEnd], label).toEqual([true, undefined]);
      expect(await outcomeOf(open(directory, row)), label).toEqual(expected);
    }
  });
});

test('after an interrupted --force-new-cluster, a start without the flag does not vote in the old cluster', async () => {
  const row = START_STATES['forced while rejoining'] as StartCase;
  let voting = 0;
  for await (const [directory, label] of crashedStarts(row)) {
    const state = await open(directory, { ...row, flags: [] });
    await closeState(state);
    if (state.rejoining !== undefined) continue;
    voting++;
    expect(votersOf(state), label).toEqual([state.memberId]);
  }
  expect(voting).toBeGreaterThan(0);
});

test.each(['empty', 'rejoining', 'a stored snapshot', 'forced while rejoining'])(
  '%s: a start that fails to open any file closes all others, and can be repeated',
  async (name) => {
    const row = START_STATES[name] as StartCase;
    const expected = await outcomeOf(open(await prepare(row), row));
    for (let failing = 1; ; failing++) {
      const directory = await prepare(row);
      const { files } = directory;
      const original = files.open.bind(files);
      const handles: [string, object][] = [];
      let opens = 0;
      files.open = (path, how) => {
        // A failure to write `running` is ignored.
        if (!path.endsWith('/running') && ++opens === failing)
          throw Object.assign(new Error('injected'), { code: 'EIO' });
        const file = original(path, how);
        handles.push([path, file]);
        return file;
      };
      const outcome = await open(directory, row).catch(messageOf);
      if (opens < failing) return expect(failing).toBeGreaterThan(5);
      expect(outcome, `open ${failing}`).toContain('injected');
      expect(handles.filter(([, file]) => Reflect.get(file, 'isOpen') !== false).map(([path]) => path)).toEqual([]);
      expect(await outcomeOf(open(directory, row)), `open ${failing}`).toEqual(expected);
    }
  },
);

function combinations<T extends object>(choices: { readonly [Key in keyof T]: readonly T[Key][] }): T[] {
  return Object.entries<readonly unknown[]>(choices).reduce<object[]>(
    (partial, [key, values]) => partial.flatMap((each) => values.map((value) => ({ ...each, [key]: value }))),
    [{}],
  ) as T[];
}

test('in no combination of directory state and flags does the start plan replace data, skip a repair, or force a cluster twice', () => {
  const both = [false, true];
  const repairs = { detections: 1, recentMs: [], repairs: {}, pending: { file: 'wal', fault: '' } } as const;
  const states = combinations<StartState>({
    hasDatabaseDir: [true],
    hasWal: both,
    database: [undefined, FORMAT_1_FILE, DATABASE_FILE],
    databaseBytes: [0],
    needsUpgrade: both,
    etcdDatabase: ['none', 'empty-file', 'data'],
    isMigrating: both,
    snapshot: [undefined, { index: 5, term: 1, confState: confStateOf() }],
    hasSnapshotFiles: both,
    markers: [{}, { diverged: '' }, { forced: true }, { repairs }],
    done: [['clean-up'], ['check']],
    isMemberLocked: [true],
    walBeginsAtFirstEntry: [true],
    appliedIndex: [undefined, 0, 7],
  });
  const configs = combinations<StartConfig>({
    dataDir: [''],
    walDir: [''],
    forceNewCluster: both,
    initialClusterState: ['new', 'existing'],
    hasRestoreFrom: both,
    isAlone: both,
    hasVerifier: [true],
  });
  const rules: Partial<Record<string, (state: StartState, config: StartConfig) => unknown>> = {
    restore: (state, { hasRestoreFrom, isAlone }) =>
      hasRestoreFrom &&
      isAlone &&
      !state.hasWal &&
      !state.hasSnapshotFiles &&
      state.etcdDatabase !== 'data' &&
      (state.database === undefined || state.appliedIndex === 0),
    bootstrap: (state, config) => !state.hasWal && state.appliedIndex === 0 && config.initialClusterState === 'new',
    join: ({ hasWal, appliedIndex, snapshot }) => !hasWal && appliedIndex === 0 && snapshot === undefined,
    force: ({ markers, snapshot }, config) => config.forceNewCluster && !markers.forced && snapshot === undefined,
    check: ({ markers, hasWal, needsUpgrade, isMigrating }) =>
      markers.diverged === undefined && !(hasWal && markers.repairs) && !needsUpgrade && !isMigrating,
  };
  const seen = new Set<string>();
  for (const config of configs) {
    const violating = states.find((state) => {
      const { kind } = planStart(state, config);
      seen.add(kind);
      return kind in rules && !rules[kind]?.(state, config);
    });
    expect(violating, JSON.stringify(config)).toBeUndefined();
  }
  expect([...seen]).toEqual(expect.arrayContaining(Object.keys(rules)));
});
