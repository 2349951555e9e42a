/** What a start with default flags would do in a stopped member's directory. It follows the server's own plan. */
import { join } from 'node:path';
import { isDamage } from '#core/base/damage.ts';
import { messageOf } from '#core/base/thrown.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { beginsAtFirstEntry } from '../bootstrap/lost-database.ts';
import { planStart, type StartConfig, type StartState, type StartStep } from '../bootstrap/start-plan.ts';
import { whyForeign } from '../migrate/foreign-database.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { lockIdle } from './idle-directory.ts';
import { appliedIndexOf } from './verify-directory.ts';

export interface NextStart {
  /** The first step that is not routine. `unknown`: the directory is in use, or cannot be read. */
  readonly step: StartStep['kind'] | 'unknown';
  readonly detail?: string | undefined;
}

/** Changes nothing. The files are not verified, so a start may still find damage. */
export function nextStart(dataDir: string, walDir = ''): NextStart {
  const directory = new DataDirectory(new NodeFileSystem(), { dataDir, walDir });
  try {
    const hasMember = directory.files.exists(directory.memberDir);
    const idle = hasMember ? lockIdle({ dataDir, walDir }, 'a start would wait') : undefined;
    try {
      return forecast(directory);
    } finally {
      idle?.release();
    }
  } catch (error) {
    return { step: isDamage(error) ? 'repair' : 'unknown', detail: messageOf(error) };
  }
}

/** Passes over the routine steps by assuming their effect. */
function forecast(directory: DataDirectory): NextStart {
  const { files, dataDir, databaseDir, walDir } = directory;
  const config: StartConfig = {
    dataDir,
    walDir,
    forceNewCluster: false,
    initialClusterState: 'new',
    hasVerifier: true,
  };
  let state: StartState = {
    ...directory.inspect(),
    hasDatabaseDir: true,
    isMemberLocked: true,
    done: [],
    appliedIndex: undefined,
  };
  const { database, markers } = state;
  for (;;) {
    const step = planStart(state, config);
    if (step.kind === 'refuse') return { step: 'refuse', detail: step.reason };
    if (step.kind === 'check') state = { ...state, done: ['check'] };
    else if (step.kind === 'forget-repair') state = { ...state, markers: { ...markers, repairs: undefined } };
    else if (step.kind === 'read-wal') state = { ...state, walBeginsAtFirstEntry: beginsAtFirstEntry(files, walDir) };
    else if (step.kind === 'discard-snapshot') state = { ...state, snapshot: undefined };
    else if (step.kind === 'open-database') {
      const appliedIndex = database === undefined ? 0 : appliedIndexOf(join(databaseDir, database));
      const detail = whyForeign(directory, appliedIndex);
      if (detail !== undefined) return { step: 'refuse', detail };
      state = { ...state, appliedIndex };
    } else {
      const rejoining = markers.rejoining && 'the member has not caught up since it started without its log';
      return { step: step.kind, detail: state.markers.repairs?.pending?.fault ?? rejoining };
    }
  }
}
