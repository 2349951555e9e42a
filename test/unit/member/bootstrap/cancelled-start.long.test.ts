/** A start that is aborted, or whose scope closes, leaves nothing open and draws no conclusion from the abort. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { must } from '#core/base/assert.ts';
import { messageOf } from '#core/base/thrown.ts';
import { Cluster } from '#core/membership/cluster.ts';
import type { Clock } from '#core/ports/clock.ts';
import { silentLogger, type Logger } from '#core/ports/logger.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import type { DirectoryLock } from '#adapters/storage/directory-lock.ts';
import { Scope } from '#server/scope.ts';
import { abortable } from '#server/sleep.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import type { MemberState, StateDeps } from '#member/bootstrap/member-state.ts';
import { retryReads } from '#member/bootstrap/repair/read-retry.ts';
import { config } from '../../adapters/config/run.ts';
import { closeState, DATABASE_DIR, WAL_DIR } from './data-directory.ts';
import { CheckedDirectory, START_STATES, type StartCase } from './start-states.ts';

const REASON = new Error('cancelled');
const never = (): Promise<never> => new Promise(() => {});

/** Counts the files, databases, peer connections and timers that a start holds. */
class ObservedStart {
  readonly directory = new CheckedDirectory();
  readonly scope = new Scope();
  readonly held = new Set<object>();
  readonly #row: StartCase;

  static async from(row: StartCase): Promise<ObservedStart> {
    const start = new ObservedStart(row);
    for (const part of row.parts) await part(start.directory);
    const { files } = start.directory;
    const open = files.open.bind(files);
    files.open = (path, how) => start.#track(open(path, how));
    return start;
  }

  private constructor(row: StartCase) {
    this.#row = row;
  }

  /** Its timers never fire. */
  readonly clock: Clock = Object.assign(new NodeClock(), {
    after: (): (() => void) => {
      const timer = this.#track({ close: () => {} });
      return () => timer.close();
    },
  });

  open(more: Partial<StateDeps> = {}): Promise<MemberState> {
    const deps = { ...this.#row.deps, ...more };
    const { network = NO_PEERS, platform = this.directory.platform } = deps;
    return this.directory.open(this.#row.flags, undefined, {
      scope: this.scope,
      clock: this.clock,
      ...deps,
      network: { ...network, calls: (id) => this.#track({ ...network.calls(id) }) },
      platform: {
        ...platform,
        openBackend: (path, noSync) => this.#track(platform.openBackend(path, noSync)),
        takeOuterLock: () => this.#track({ close: () => {} }).close,
      },
    });
  }

  /** Aborts once `opening` has had the time to reach its wait. */
  async abortWaiting(opening: Promise<unknown>): Promise<void> {
    let outcome: unknown = 'waiting';
    const settled = opening.then(
      () => (outcome = 'opened'),
      (error: unknown) => (outcome = error),
    );
    for (let turn = 0; turn < 50; turn++) await nextIteration();
    expect(outcome).toBe('waiting');
    this.scope.abort(REASON);
    expect(await settled).toBe(REASON);
    await nextIteration();
  }

  dataFiles(): Record<string, string> {
    const { files } = this.directory;
    const paths = [DATABASE_DIR, WAL_DIR].flatMap((dir) => files.list(dir).map((name) => `${dir}/${name}`));
    const data = paths.filter((path) => /(\.wal|-2\.mdb|damaged.*)$/.test(path));
    return Object.fromEntries(data.map((path) => [path, Buffer.from(files.bytesOf(path)).toString('base64')]));
  }

  #track<T extends { close(): void }>(resource: T): T {
    const close = resource.close.bind(resource);
    resource.close = () => {
      this.held.delete(resource);
      close();
    };
    this.held.add(resource);
    return resource;
  }
}

function stateNamed(name: string): StartCase {
  return must(START_STATES[name], name);
}

/** The peers accept each call and never respond. As in production, close() makes the calls fail. */
const silentPeers: PeerNetwork = {
  ...NO_PEERS,
  calls: () => {
    const closed = new AbortController();
    return {
      ...NO_PEERS.calls(undefined),
      members: () => abortable(never(), closed.signal),
      close: () => closed.abort(),
    };
  },
};

describe.each(Object.entries(START_STATES))('%s', (_name, row) => {
  const outcomeOf = async (opening: Promise<MemberState>): Promise<object | string> => {
    const state = await opening.catch(messageOf);
    if (typeof state === 'string') return state;
    await closeState(state);
    return [state.memberId, state.hardState, state.applied, state.entries.length, state.rejoining?.isCertain];
  };

  test('an abort in any step leaves nothing open, and the next start reaches the same result', async () => {
    const expected = await outcomeOf((await ObservedStart.from(row)).open());
    for (const [at, step] of row.steps.split(' ').filter(Boolean).entries()) {
      const start = await ObservedStart.from(row);
      let steps = 0;
      const logger: Logger = {
        ...silentLogger,
        debug: (message) => {
          if (message === 'start step' && steps++ === at) start.scope.abort(REASON);
        },
      };
      // A last step that waits for nothing completes. The scope then closes what it has opened.
      const state = await start.open({ logger }).catch((error: unknown) => expect(error, step).toBe(REASON));
      if (state !== undefined) await start.scope.close();
      await nextIteration();
      expect([steps, start.held.size], step).toEqual([at + 1, 0]);
      expect(await outcomeOf(start.open({ scope: new Scope() })), step).toEqual(expected);
    }
  });
});

test('closing the scope closes an open member, and does not record a clean stop', async () => {
  const start = await ObservedStart.from(stateNamed('stopped'));
  await start.open();
  expect(start.held.size).toBeGreaterThan(2);
  await start.scope.close();
  expect([start.held.size, start.directory.real.read('running')]).toEqual([0, 1]);
});

test('the scope closes the WAL, the database and the lock once each, with the hooks between them', async () => {
  const start = await ObservedStart.from(stateNamed('stopped'));
  const { log, backend, logLock, onClose } = await start.open();
  const [afterWal, afterDatabase] = [vi.fn<() => void>(), vi.fn<() => void>()];
  onClose({ afterWal, afterDatabase });
  const release = vi.spyOn(logLock as DirectoryLock, 'release');
  const steps = [vi.spyOn(log, 'close'), afterWal, vi.spyOn(backend, 'close'), afterDatabase, release];
  await start.scope.close();
  for (const step of steps) expect(step).toHaveBeenCalledOnce();
  const order = steps.flatMap(({ mock }) => mock.invocationCallOrder);
  expect(order).toEqual(order.toSorted((a, b) => a - b));
});

test('a stop whose database fails to close is not recorded as clean, and releases the lock', async () => {
  const start = await ObservedStart.from(stateNamed('stopped'));
  const state = await start.open();
  const close = state.backend.close.bind(state.backend);
  state.backend.close = () => {
    close();
    throw REASON;
  };
  await expect(closeState(state)).rejects.toBe(REASON);
  expect([start.held.size, start.directory.real.read('running')]).toEqual([0, 1]);
});

const JOINING = stateNamed('empty, joining');
const BOOTSTRAPPING = { ...JOINING, flags: JOINING.flags?.slice(0, -1) ?? [] };
const TRUNCATED = stateNamed('a truncated WAL, with peers');

test.each<[string, StartCase, Partial<StateDeps>]>([
  ['the discovery service', JOINING, { findInitialCluster: never }],
  ['the ConfigMap', BOOTSTRAPPING, { askRecord: never }],
  ['the backup', BOOTSTRAPPING, { checkBackup: (_cluster, signal) => abortable(never(), signal) }],
  ['the response of a cluster to join', JOINING, { network: silentPeers }],
  ['the next attempt to join', JOINING, { network: NO_PEERS }],
  ['the other initial members', BOOTSTRAPPING, { network: silentPeers }],
])('an abort ends the wait for %s, and no WAL is created', async (_name, row, deps) => {
  const start = await ObservedStart.from(row);
  await start.abortWaiting(start.open(deps));
  expect([start.held.size, start.directory.real.hasWal()]).toEqual([0, false]);
});

test.each<[string, StartCase, Partial<StateDeps>]>([
  ['the response of a repair source', TRUNCATED, { network: silentPeers }],
  ['enough healthy peers', TRUNCATED, { network: NO_PEERS }],
])('an abort ends the wait for %s, and the damaged files stay', async (_name, row, deps) => {
  const start = await ObservedStart.from(row);
  const before = start.dataFiles();
  await start.abortWaiting(start.open(deps));
  expect([start.held.size, start.dataFiles()]).toEqual([0, before]);
});

test('an abort while --force-new-cluster probes silent peers leaves nothing open, and records no forced cluster', async () => {
  const start = await ObservedStart.from(stateNamed('forced with a stored snapshot'));
  const other = { id: 2n, name: 'b', peerURLs: ['http://b:2380'], clientURLs: [], isLearner: false };
  const members = vi.spyOn(Cluster.prototype, 'members').mockReturnValue([other]);
  await start.abortWaiting(start.open({ network: silentPeers })).finally(() => members.mockRestore());
  const { authoritative, forced } = start.directory.real.readMarkers();
  expect([start.held.size, authoritative, forced]).toEqual([0, undefined, undefined]);
});

test('a start that is aborted while it downloads the backup logs no warning, and leaves the data files unchanged', async () => {
  const { parts } = stateNamed('no database and no source');
  const start = await ObservedStart.from({ parts, steps: '' });
  const before = start.dataFiles();
  const logger = { ...silentLogger, warn: vi.fn<Logger['warn']>() };
  await start.abortWaiting(start.open({ logger, backupSource: (_range, _use, signal) => abortable(never(), signal) }));
  expect([start.held.size, start.dataFiles(), logger.warn.mock.calls]).toEqual([0, before, []]);
});

test('an abort ends a verification, and the abnormal exit stays recorded', async () => {
  const start = await ObservedStart.from(stateNamed('killed'));
  const { platform } = start.directory;
  const verifyFile = (_path: string, signal?: AbortSignal): Promise<never> =>
    abortable(never(), must(signal, 'signal'));
  const verifier = { ...must(platform.verifier, 'verifier'), verifyFile };
  await start.abortWaiting(start.open({ platform: { ...platform, verifier } }));
  expect([start.held.size, start.directory.real.read('running')]).toEqual([0, 1]);
});

test("an abort ends the wait for another process's lock", async () => {
  const start = await ObservedStart.from(stateNamed('stopped'));
  const other = await start.open({ scope: new Scope() });
  await start.abortWaiting(start.open());
  await closeState(other);
  expect(start.held.size).toBe(0);
});

test('an abort ends the retries of a failed read', async () => {
  const start = await ObservedStart.from(stateNamed('stopped'));
  const { scope, clock, directory } = start;
  const deps = { scope, clock, directory: directory.real, logger: silentLogger, config: config([]) };
  const failure = Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'read' });
  await start.abortWaiting(retryReads(deps, () => Promise.reject(failure)));
  expect(start.held.size).toBe(0);
});
