/** SIGUSR1 neither opens Node's debugger nor ends the process, however the command is started. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { freePort, freePorts } from '../../support/free-port.ts';
import { lacks, need } from '../../support/needs.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

const REPO = join(import.meta.dirname, '../../..');
const READY = 'ready to serve client requests';
const DEBUGGER_OPENED = 'Debugger listening';
/** Node opens its debugger within a few milliseconds of the signal. */
const SETTLE_MS = 300;
/** Makes the signal arrive before the first line of the program, and waits until it has had its effect. */
const EARLY_SIGNAL = `data:text/javascript,process.kill(process.pid,'SIGUSR1');await new Promise((r)=>setTimeout(r,${SETTLE_MS}))`;

const CHILD_LIST = need('a /proc that lists child processes', () =>
  existsSync(`/proc/self/task/${process.pid}/children`),
);

withBundleForFile();

const bundle = (): string => quorateCommand().args.at(-1) ?? '';

interface Run {
  readonly child: ChildProcess;
  readonly debugPort: number;
  output: string;
}

async function serverFlags(): Promise<string[]> {
  const client = `http://127.0.0.1:${await freePort()}`;
  const peer = `http://127.0.0.1:${await freePort()}`;
  return [
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ];
}

async function start([file = '', ...args]: readonly string[], ready = READY): Promise<Run> {
  const dir = tempDir('debug-signal-');
  const debugPort = await freePort();
  const PATH = [dirname(process.execPath), process.env['PATH']].join(delimiter);
  const env = { ...process.env, PATH, NODE_OPTIONS: `--inspect-port=127.0.0.1:${debugPort}` };
  const child = spawn(file, [...args, `--data-dir=${dir}`], { env, stdio: ['ignore', 'pipe', 'pipe'] });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGTERM');
    await exited;
  });
  const run: Run = { child, debugPort, output: '' };
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (run.output += chunk.toString()));
  await expect.poll(() => run.output, { timeout: 50_000, interval: 20 }).toContain(ready);
  return run;
}

function processTree(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
  return [pid, ...children.map(Number).flatMap(processTree)];
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port }, () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
}

async function expectSignalIgnored(run: Run): Promise<void> {
  const pid = run.child.pid ?? NaN;
  const before = processTree(pid);
  for (const member of before) process.kill(member, 'SIGUSR1');
  await sleep(SETTLE_MS);
  expect(run.output).not.toContain(DEBUGGER_OPENED);
  expect(await isListening(run.debugPort)).toBe(false);
  expect(processTree(pid)).toEqual(before);
}

describe.skipIf(lacks(CHILD_LIST))('SIGUSR1', () => {
  test.each<[string, () => string[]]>([
    ['the shell launcher', () => [bundle().replace(/mjs$/, 'bin')]],
    ["the bundle's first line, as in the image", () => [bundle()]],
    ['node without options', () => [process.execPath, bundle()]],
    ['npm start', () => [process.execPath, join(REPO, 'scripts/start.mjs')]],
  ])('is ignored when started by %s', async (_how, command) => {
    await expectSignalIgnored(await start([...command(), ...(await serverFlags())]));
  });

  test('is ignored by every process of npm run cluster', async () => {
    const command = [
      process.execPath,
      join(REPO, 'scripts/cluster.mjs'),
      '--members=1',
      `--base-port=${await freePorts(2)}`,
    ];
    await expectSignalIgnored(await start(command, 'ready after'));
  });

  test("is ignored during Node's own start-up, with the launchers' Node options", async () => {
    const { file, args } = quorateCommand();
    const run = await start([file, `--import=${EARLY_SIGNAL}`, ...args, ...(await serverFlags())]);
    expect(run.output).not.toContain(DEBUGGER_OPENED);
  });

  test("leaves no debugger open if it arrives during Node's own start-up without the launchers' options", async () => {
    const run = await start([process.execPath, `--import=${EARLY_SIGNAL}`, bundle(), ...(await serverFlags())]);
    expect(run.output).toContain(DEBUGGER_OPENED);
    expect(await isListening(run.debugPort)).toBe(false);
  });

  test('a debugger that --inspect asks for stays open', async () => {
    const run = await start([process.execPath, '--inspect', bundle(), ...(await serverFlags())]);
    expect(await isListening(run.debugPort)).toBe(true);
  });

  test("startServer() does not change the host program's signal handlers", async () => {
    const host = `
      const server = await require(${JSON.stringify(bundle().replace(/mjs$/, 'library.cjs'))}).startServer();
      console.log('listeners:', ['SIGUSR1', 'SIGINT', 'SIGTERM', 'SIGHUP'].map((name) => process.listenerCount(name)).join());
      await server.stop();`;
    const run = await start([process.execPath, '--eval', `(async () => {${host}})()`, '--'], 'listeners:');
    expect(run.output).toContain('listeners: 0,0,0,0');
    await expect.poll(() => run.child.exitCode, { timeout: 20_000 }).toBe(0);
  });
});
