/** A start that fails or is cancelled leaves nothing open, and a member that fails does not end its host. */
import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { randomBytes } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { createLogger } from '#adapters/observability/logger.ts';
import { runServer, type RunningServer, type StartParts } from '#member/run-server.ts';
import { startServer } from '../../../src/entry/embedded-server.ts';
import { databasePath, flipBit } from '../../support/file-damage.ts';
import { freePort } from '../../support/free-port.ts';
import { lacks, LINUX } from '../../support/needs.ts';

const SLOW = { timeout: 20_000 };
const READY = 'ready to serve client requests';
const FD_DIR = '/proc/self/fd';
const listsFiles = !lacks(LINUX);

function temporaryDir(): string {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), 'lifetime-')));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

/** A lock is an open file too. */
function openFilesIn(dir: string): string[] {
  const targets = (listsFiles ? readdirSync(FD_DIR) : []).map((fd) => {
    try {
      return readlinkSync(join(FD_DIR, fd));
    } catch {
      return '';
    }
  });
  return targets.filter((path) => path.startsWith(dir));
}

/** Node's own fields of a timer. */
type Timer = NodeJS.Timeout & { _destroyed: boolean; _repeat: number | null; _idleTimeout: number };

/** Runs `body`, and fails if it leaves a timer, a thread, a socket or an open file in `dir`. */
async function expectNoLeak(dir: string, body: () => Promise<unknown>): Promise<void> {
  const context = new AsyncLocalStorage<true>();
  const timers: Timer[] = [];
  const threads: Worker[] = [];
  const sockets = (): number => process.getActiveResourcesInfo().filter((name) => name.startsWith('TCP')).length;
  const socketsBefore = sockets();
  const onThread = (thread: Worker): void => void threads.push(thread);
  const hook = createHook({
    init: (_id, type, _trigger, resource) => {
      if (type === 'Timeout' && context.getStore() === true) timers.push(resource as Timer);
    },
  }).enable();
  process.on('worker', onThread);
  try {
    await context.run(true, body);
    await vi.waitFor(() => expect(sockets()).toBeLessThanOrEqual(socketsBefore), SLOW);
    await nextIteration();
  } finally {
    hook.disable();
    process.off('worker', onThread);
  }
  // The polling of free space is shared by the process. It does not keep the process alive, and ends by itself.
  const left = timers.filter((timer) => !timer._destroyed && (timer.hasRef() || timer._repeat !== null));
  expect(left.map((timer) => `a timer of ${timer._idleTimeout} ms`)).toEqual([]);
  expect(openFilesIn(dir)).toEqual([]);
  await vi.waitFor(() => expect(threads.filter(({ threadId }) => threadId !== -1)).toEqual([]), SLOW);
}

interface LogLine {
  readonly msg: string;
  readonly step?: string;
}

/** One member's directory and ports. */
async function makeMember() {
  const dir = temporaryDir();
  const ports = { client: await freePort(), peer: await freePort(), metrics: await freePort() };
  const [client, peer, metrics] = Object.values(ports).map((port) => `http://127.0.0.1:${port}`);
  const run = (
    flags: readonly string[] = [],
    onLine?: (line: LogLine) => void,
    more?: Partial<StartParts>,
  ): Promise<RunningServer> => {
    const words = [
      `--data-dir=${dir}`,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
      `--listen-metrics-urls=${metrics}`,
      '--log-level=debug',
      '--unsafe-no-fsync',
    ];
    const command = parseCommandLine([...words, ...flags], {}, () => '');
    if (command.kind !== 'run') throw new Error(JSON.stringify(command));
    const output = { write: (line: string) => onLine?.(JSON.parse(line) as LogLine), flush: () => {} };
    const onFatal = (what: string, error: Error): never => expect.unreachable(`${what}: ${error.message}`);
    return runServer(command.config, { logger: createLogger(command.config.log, output), onFatal, ...more });
  };
  /** Cancels the start when it logs a line that `isDue` accepts. */
  const cancel = async (flags: readonly string[], isDue: (line: LogLine) => boolean): Promise<void> => {
    const aborter = new AbortController();
    const onLine = (line: LogLine): void => {
      if (!aborter.signal.aborted && isDue(line)) aborter.abort(new Error('cancelled'));
    };
    await expect(run(flags, onLine, { signal: aborter.signal }).then((server) => server.stop())).rejects.toThrow(
      'cancelled',
    );
  };
  return { dir, ports, peer, run, cancel, runMark: join(dir, 'member', 'running') };
}

/** Returns the function that frees the port. */
async function occupy(port: number): Promise<() => Promise<unknown>> {
  const other = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => other.listen(port, '127.0.0.1', resolve));
  const free = (): Promise<unknown> => new Promise((resolve) => other.close(resolve));
  onTestFinished(async () => {
    await free();
  });
  return free;
}

async function call(endpoint: string, method: string, request: object): Promise<{ count?: string }> {
  const response = await fetch(`${endpoint}/v3/kv/${method}`, { method: 'POST', body: JSON.stringify(request) });
  return (await response.json()) as { count?: string };
}

describe('a start leaves no timer, thread, socket, file or lock', { timeout: 120_000 }, () => {
  test.each(['first start', 'restart'])('when the %s is cancelled at any step that it logs', async (kind) => {
    const { dir, run, cancel } = await makeMember();
    const prepare = (): void => {
      if (kind === 'first start') rmSync(join(dir, 'member'), { recursive: true, force: true });
    };
    await (await run()).stop();
    prepare();
    const lines: string[] = [];
    const nameOf = ({ msg, step }: LogLine): string => `${msg} ${step ?? ''}`;
    await expectNoLeak(dir, async () => (await run([], (line) => lines.push(nameOf(line)))).stop());
    const steps = new Set(
      lines.slice(
        0,
        lines.findIndex((line) => line.startsWith('serving client traffic')),
      ),
    );
    expect(steps.size).toBeGreaterThan(5);
    for (const step of steps) {
      prepare();
      await expectNoLeak(dir, () => cancel([], (line) => nameOf(line) === step));
      await (await run()).stop();
    }
  });

  test.each(['client', 'metrics', 'peer'] as const)('when the %s port is taken', async (name) => {
    const { dir, ports, run } = await makeMember();
    const free = await occupy(ports[name]);
    await expectNoLeak(dir, () => expect(run()).rejects.toThrow('EADDRINUSE'));
    await free();
    await (await run()).stop();
  });

  test('when a key is missing after the backup thread has started', async () => {
    const { dir, run } = await makeMember();
    const flags = [
      `--backup-to=file://${temporaryDir()}`,
      `--auth-token=jwt,sign-method=RS256,priv-key=${dir}/missing`,
    ];
    await expectNoLeak(dir, () => expect(run(flags)).rejects.toThrow('--auth-token'));
  });

  test('when a step after the opening of the files fails or is cancelled, with backup, TLS and tracing', async () => {
    const { dir, run, cancel } = await makeMember();
    const backup = `file://${temporaryDir()}`;
    const flags = [
      `--backup-to=${backup}`,
      `--restore-from=${backup}`,
      '--auto-tls',
      '--enable-distributed-tracing',
      `--distributed-tracing-address=127.0.0.1:${await freePort()}`,
      '--feature-gates=InitialCorruptCheck=true',
    ];
    await (await run(flags)).stop();
    for (const step of ['distributed tracing setup enabled', 'initial corruption check passed', READY]) {
      const onLine = ({ msg }: LogLine): void => {
        if (msg === step) throw new Error(`fails at: ${step}`);
      };
      await expectNoLeak(dir, () => expect(run(flags, onLine)).rejects.toThrow(`fails at: ${step}`));
      await expectNoLeak(dir, () => cancel(flags, ({ msg }) => msg === step));
    }
  });

  test('when it is cancelled while it waits for a quorum', async () => {
    const { dir, peer, cancel } = await makeMember();
    const flags = [
      `--initial-cluster=default=${peer},other=http://127.0.0.1:${await freePort()}`,
      '--heartbeat-interval=10',
      '--election-timeout=100',
    ];
    await expectNoLeak(dir, () => cancel(flags, ({ msg }) => msg === 'this member hears from no leader'));
  });

  test('when it is cancelled while another member holds the directory', async () => {
    const [holder, waiter] = [await makeMember(), await makeMember()];
    await expectNoLeak(holder.dir, async () => {
      const server = await holder.run();
      await waiter.cancel([`--data-dir=${holder.dir}`], ({ msg }) => msg.includes('waiting until that has ended'));
      await server.stop();
    });
  });
});

describe('the record of abnormal exits', () => {
  test('survives a failed start, and only a stop erases it', async () => {
    const { ports, run, runMark } = await makeMember();
    await (await run()).stop();
    writeFileSync(runMark, '\0');
    const free = await occupy(ports.peer);
    await expect(run(['--scrub-interval=0'])).rejects.toThrow('EADDRINUSE');
    expect(statSync(runMark).size).toBe(1);
    await free();
    await (await run()).stop();
    expect(existsSync(runMark)).toBe(false);
  });

  test('counts a run in which a timer threw', async () => {
    const { run, runMark } = await makeMember();
    const failed = Promise.withResolvers<string>();
    const onFatal = (what: string, error: Error): void => failed.resolve(`${what}: ${error.message}`);
    const server = await run([], undefined, { onFatal, catchesExceptions: true });
    server.member.server.clock.after(0, () => expect.unreachable('a bug'));
    expect(await failed.promise).toMatch(/^uncaught exception: .*a bug/);
    await server.stop();
    expect(existsSync(runMark)).toBe(true);
  });
});

test('a member takes no snapshot of a state that an exception may have left incomplete', SLOW, async () => {
  const { run } = await makeMember();
  const failed = Promise.withResolvers<void>();
  const server = await run([], undefined, { onFatal: () => failed.resolve(), catchesExceptions: true });
  onTestFinished(() => server.stop());
  server.member.server.clock.after(0, () => expect.unreachable('a bug'));
  await failed.promise;
  await expect(server.member.snapshots.open().then((snapshot) => snapshot.close())).rejects.toThrow(
    'the member has failed',
  );
});

describe('startServer', { timeout: 120_000 }, () => {
  test('starts a new cluster on other ports if a peer port is taken at the last moment', async () => {
    let taken: Promise<unknown> | undefined;
    const onLog = (line: string): void => {
      const port = /member2=http:\/\/127\.0\.0\.1:(\d+)/.exec(line)?.[1];
      if (port !== undefined) taken ??= occupy(Number(port));
    };
    const server = await startServer({ members: 2, onLog });
    await server.stop();
    expect(taken).toBeDefined();
  });

  test('does not delete a directory that another program has created since the first attempt began', async () => {
    const dataDir = temporaryDir();
    const port = await freePort();
    await occupy(port);
    const starting = startServer({ members: 2, dataDir, flags: { 'listen-metrics-urls': `http://127.0.0.1:${port}` } });
    const file = join(dataDir, 'member1', 'data');
    mkdirSync(join(dataDir, 'member1'));
    writeFileSync(file, '');
    await expect(starting).rejects.toThrow('EADDRINUSE');
    expect(existsSync(file)).toBe(true);
  });

  test('starts a cluster again on its directory, and stops it while a member waits for a quorum', async () => {
    const dataDir = temporaryDir();
    const first = await startServer({ members: 3, dataDir });
    await call(first.endpoint, 'put', { key: btoa('a') });
    await first.stop();
    await expect(startServer({ members: 5, dataDir })).rejects.toThrow('holds a cluster of 3 members');
    // This member's peers are then read from its WAL.
    rmSync(join(dataDir, 'member1', 'member', 'peers'));

    let isWaiting = false;
    const onLog = (line: string): void => void (isWaiting ||= line.includes('raft state changed'));
    const second = await startServer({ members: 3, dataDir, onLog });
    expect((await call(second.endpoint, 'range', { key: btoa('a') })).count).toBe('1');
    await second.stop();
    isWaiting = false;
    const outcome = second.members[0]?.start().catch(String);
    await vi.waitFor(() => expect(isWaiting).toBe(true), SLOW);
    await second.stop();
    expect(await outcome).toContain('member1 was stopped while it was starting');
    expect(openFilesIn(dataDir)).toEqual([]);
  });

  test('stops a member that meets damage while it applies a write, and the host goes on', async () => {
    const options = { dataDir: temporaryDir(), flags: { 'scrub-interval': '0' } };
    const values = Array.from({ length: 20 }, () => randomBytes(20_000));
    const first = await startServer(options);
    for (const [at, value] of values.entries())
      await call(first.endpoint, 'put', { key: btoa(`k${at}`), value: value.toString('base64') });
    await first.stop();
    const path = databasePath(options.dataDir);
    const offset = readFileSync(path).indexOf(values[10]?.subarray(10_000, 10_016) ?? '');
    expect(offset).toBeGreaterThan(0);
    flipBit(path, offset);

    const second = await startServer(options);
    await call(second.endpoint, 'put', { key: btoa('k10'), prev_kv: true }).catch(() => {});
    await expect(second.stop()).rejects.toThrow('found damaged data');
    expect(openFilesIn(options.dataDir)).toEqual([]);
    const third = await startServer(options);
    onTestFinished(() => third.stop());
    expect(
      (await call(third.endpoint, 'range', { key: btoa('k'), range_end: btoa('l'), count_only: true })).count,
    ).toBe('20');
  });
});
