/** What the plan decides from a failed step, from abnormal exits and from unreadable markers. */
import { expect, test } from 'vitest';
import { DamagedDataError } from '#core/base/damage.ts';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { WalError } from '#adapters/storage/wal/errors.ts';
import {
  planStart,
  type Action,
  type StartConfig,
  type StartFailure,
  type StartState,
} from '#member/bootstrap/start-plan.ts';

const STOPPED: StartState = {
  hasDatabaseDir: true,
  hasWal: true,
  database: DATABASE_FILE,
  databaseBytes: 64 * 1024 ** 2,
  needsUpgrade: false,
  etcdDatabase: 'none',
  isMigrating: false,
  snapshot: undefined,
  hasSnapshotFiles: false,
  markers: {},
  done: [],
  isMemberLocked: true,
  appliedIndex: undefined,
};
const CONFIG: StartConfig = {
  dataDir: '/data',
  walDir: '/wal',
  forceNewCluster: false,
  initialClusterState: 'new',
  hasVerifier: true,
  verifiesAfterExits: true,
};
const DAMAGE = new DamagedDataError(undefined, 'bad');
const READ_FAILURE = Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'read' });

test.each<[Action[], StartFailure['step'], Error]>([
  [['check'], 'open-database', DAMAGE],
  [['check'], 'inspect', READ_FAILURE],
  [['verify', 'open-database'], 'reopen', new WalError('bad')],
])('after %j, looks for damage if %s fails with %s', (done, step, error) => {
  expect(planStart({ ...STOPPED, done, failure: { step, error } }, CONFIG)).toEqual({ kind: 'recover' });
});

test.each<[string, Action[], StartFailure['step'], Partial<StartState & StartConfig>?, Error?]>([
  ['the error is no sign of damage', ['check'], 'open-database', {}, new Error('too old')],
  ['the run is not recorded yet', ['clean-up'], 'open-database'],
  ['the verification has failed', [], 'verify'],
  ['a repair has verified all files', ['repair'], 'open-database'],
  ['the recovery has failed', ['check'], 'recover'],
  ['a recovery has verified all files', ['check', 'recover'], 'open-database'],
  ['there is no WAL', ['check'], 'open-database', { hasWal: false }],
  ['there is no verifier', ['check'], 'open-database', { hasVerifier: false }],
])('ends with the error of the failed step if %s', (_name, done, step, facts = {}, error = DAMAGE) => {
  const state = { ...STOPPED, ...facts, done, failure: { step, error } };
  expect(planStart(state, { ...CONFIG, ...facts })).toEqual({ kind: 'fail', error });
});

const LARGE = { databaseBytes: 64 * 1024 ** 2 + 1 };

test.each<[string, Action, Partial<StartState & StartConfig>]>([
  ['a clean stop', 'check', {}],
  ['one abnormal exit', 'verify', { markers: { running: 1 } }],
  ['one abnormal exit with a large database', 'check', { ...LARGE, markers: { running: 1 } }],
  ['two abnormal exits with a large database', 'verify', { ...LARGE, markers: { running: 2 } }],
  ['an unknown number of exits with a large database', 'verify', { ...LARGE, areExitsUnknown: true }],
  ['two abnormal exits without scrubbing', 'check', { verifiesAfterExits: false, markers: { running: 2 } }],
  ['two abnormal exits without a WAL', 'check', { hasWal: false, markers: { running: 2 } }],
])('after %s, the first step is %s', (_name, kind, facts) => {
  expect(planStart({ ...STOPPED, ...facts }, { ...CONFIG, ...facts })).toEqual({ kind });
});
