/** A machine in the folder mode: a folder, a port range, and an operator who starts and stops the member when told to. */
import { spawn, type ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished } from 'vitest';
import { CLUSTER_COMMANDS } from '#tools/cli/subcommands.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { freePorts } from '../../support/free-port.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import type { Command } from '../../support/server-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

/** With QUORATE_KILL_EVERY_STEP, commands are killed at each step; otherwise at every fourth. */
export const KILL_STRIDE: number = process.env['QUORATE_KILL_EVERY_STEP'] === undefined ? 4 : 1;
const START = 'Start the member, unless it runs: ';
export const WAIT_MS = 120_000;

export interface Result {
  readonly status: number | null;
  readonly out: string;
  readonly error: string;
}

/** A folder for the current test. */
export function workDirectory(): string {
  return tempDir('quorate-cluster-');
}

const PORTS_PER_MACHINE = 3;
const MACHINES_MAX = 80;
const FIRST_PORT = await freePorts(PORTS_PER_MACHINE * MACHINES_MAX);
let machines = 0;

export class FolderMachine {
  readonly name: string;
  readonly dir: string;
  readonly address: string;
  readonly port: number = FIRST_PORT + PORTS_PER_MACHINE * (machines++ % MACHINES_MAX);
  /** For commands and for the member. */
  env: NodeJS.ProcessEnv = {};
  /** The release that is installed. */
  command: Command = quorateCommand();
  /** Whether the member is started when a command says so. */
  obeys = true;
  /** Since the member's latest start. */
  log = '';
  /** The command is killed at the first line of its progress that includes this text. */
  killsAt: string | undefined;
  #member: ChildProcess | undefined;
  #startCommand = '';

  constructor(work: string, name: string, address = `127.0.${randomInt(1, 255)}.${randomInt(1, 255)}`) {
    this.name = name;
    this.dir = join(work, `${name}-${this.port}`);
    this.address = address;
    onTestFinished(() => this.kill());
  }

  get url(): string {
    return `https://${this.address.includes(':') ? `[${this.address}]` : this.address}:${this.port}`;
  }

  get identity(): string[] {
    return ['--name', this.name, '--address', this.address, '--port', String(this.port)];
  }

  get isRunning(): boolean {
    return this.#member?.exitCode === null && this.#member.signalCode === null;
  }

  read(path: string): string {
    return readFileSync(join(this.dir, path), 'utf8');
  }

  credentials(): { ca: string; cert: string; key: string } {
    return { ca: this.read('pki/ca.crt'), cert: this.read('pki/client.crt'), key: this.read('pki/client.key') };
  }

  async attempt(words: readonly string[], env: NodeJS.ProcessEnv = {}, input = ''): Promise<Result> {
    const { file, args } = this.command;
    const own = CLUSTER_COMMANDS.includes(words[0] ?? '') ? ['--dir', this.dir] : [];
    const child = spawn(file, [...args, ...words, ...own], { env: { ...process.env, ...this.env, ...env } });
    child.stdin.end(input);
    let [out, error] = ['', ''];
    child.stdout.on('data', (chunk) => (out += String(chunk)));
    // The command may notice the member's end before this process does.
    let stopped = Promise.resolve();
    createInterface(child.stderr).on('line', (line) => {
      error += `${line}\n`;
      if (this.killsAt !== undefined && line.includes(this.killsAt)) child.kill('SIGKILL');
      if (child.killed) return;
      if (line.includes(START)) this.#startCommand = line.slice(line.indexOf(START) + START.length);
      if (line.includes(START) && this.obeys) void stopped.then(() => this.start());
      if (line.includes('Stop the member, unless')) stopped = this.kill();
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    const [status] = (await once(child, 'close')) as [number | null];
    await stopped;
    return { status, out, error };
  }

  /** For a command that must succeed. */
  async run(...words: readonly string[]): Promise<Result> {
    return this.#succeeded(words, await this.attempt(words));
  }

  /** Resolves to the message of a command that must fail. */
  async refused(...words: readonly string[]): Promise<string> {
    const { status, out, error } = await this.attempt(words);
    expect(status, `${words.join(' ')}\n${error}${out}`).toBeGreaterThan(0);
    return error + out;
  }

  /** Kills the command at one step after another, and runs it again each time, until it completes. */
  async interrupted(...words: readonly string[]): Promise<Result> {
    const passed: string[] = [];
    for (let stride = Math.min(KILL_STRIDE, 2); ; stride = KILL_STRIDE) {
      const result = await this.attempt(words, {
        NODE_OPTIONS: `--require=${join(import.meta.dirname, 'kill-at-step.cjs')}`,
        KILLED_AT: JSON.stringify(passed),
        KILL_STRIDE: String(stride),
      });
      if (result.status !== null) {
        this.#succeeded(words, result);
        expect(passed, `${words[0]} was never killed`).not.toEqual([]);
        return result;
      }
      const points = Array.from(result.error.matchAll(/^passed:(.*)$/gm), ([, point = '']) => point);
      expect(points, result.error).not.toEqual([]);
      passed.push(...points);
    }
  }

  /** Resolves to the path of an invitation for `other`. */
  async invite(other: FolderMachine): Promise<string> {
    const path = `${other.dir}.invitation`;
    writeFileSync(path, (await this.run('invite', ...other.identity)).out);
    return path;
  }

  /** Runs the command line that was printed. */
  start(): void {
    if (this.isRunning) return;
    this.log = '';
    const script = this.#startCommand.replace(/^(?:set -a; .*?; )?/, '$&exec ');
    this.#member = spawn('sh', ['-c', script], {
      env: { ...process.env, ...this.env },
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    this.#member.stderr?.on('data', (chunk) => (this.log += String(chunk)));
  }

  /** Starts the installed release, and waits until it serves. */
  async restart(): Promise<void> {
    await this.kill();
    const { file, args } = this.command;
    this.#startCommand = [file, ...args, `--config-file=${this.dir}/quorate.yaml`].map(shellWord).join(' ');
    this.start();
    await this.ready();
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (this.isRunning && this.#member?.kill(signal) === true) await once(this.#member, 'exit');
  }

  /** Waits until the member has served since its latest start. */
  ready(): Promise<void> {
    const isReady = (): Promise<boolean> => Promise.resolve(this.log.includes('ready to serve client requests'));
    return until(`${this.name} serves`, isReady, WAIT_MS).catch(() =>
      expect.fail(`${this.name} does not serve:\n${this.log}`),
    );
  }

  #succeeded(words: readonly string[], result: Result): Result {
    const report = `${this.name}# quorate ${words.join(' ')}\n${result.error}${result.out}`;
    if (process.env['QUORATE_SHOW_COMMANDS'] !== undefined && words[0] !== 'invite') console.info(report);
    expect(result.status, `${report}\n${this.log.slice(-3000)}`).toBe(0);
    return result;
  }
}
