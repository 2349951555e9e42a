/** A machine whose files `init`, `join` and `recover` keep in one folder. Its operator starts and stops the member when told to. */
import { credentials } from '@grpc/grpc-js';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLUSTER_COMMANDS } from '#tools/cli/subcommands.ts';
import { killAtExit, withoutEtcdVariables } from '../../../scripts/cluster/member-process.ts';
import { freePorts } from '../../support/free-port.ts';
import { RawClient } from '../../support/raw-client.ts';
import { runCommand } from '../../support/run-command.ts';
import type { Command } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import { runPrinted } from './advice.ts';
import { outcomeOf, type Outcome } from './backup.ts';
import { ensure } from './ledger.ts';

const ADDRESS = '127.0.0.1';
const TLS_FILES = { cacert: 'ca.crt', key: 'client.key', cert: 'client.crt' };

export class Machine {
  readonly name: string;
  readonly dir: string;
  /** Since the member's latest start. */
  log = '';
  readonly #command: Command;
  readonly #port: number;
  #member: ChildProcess | undefined;
  #client: RawClient | undefined;

  private constructor(command: Command, directory: string, name: string, port: number) {
    this.name = name;
    this.dir = join(directory, name);
    this.#command = command;
    this.#port = port;
  }

  static async create(command: Command, directory: string, name: string): Promise<Machine> {
    return new Machine(command, directory, name, await freePorts(3));
  }

  get identity(): string[] {
    return ['--name', this.name, '--address', ADDRESS, '--port', String(this.#port)];
  }

  /** The options with which a command reaches the member. */
  get connection(): string[] {
    const files = Object.entries(TLS_FILES).map(([flag, name]) => `--${flag}=${join(this.dir, 'pki', name)}`);
    return [`--endpoints=https://${ADDRESS}:${this.#port}`, ...files];
  }

  get client(): RawClient {
    const read = (name: string): Buffer => readFileSync(join(this.dir, 'pki', name));
    const { cacert, key, cert } = TLS_FILES;
    this.#client ??= new RawClient(
      `${ADDRESS}:${this.#port}`,
      {},
      credentials.createSsl(read(cacert), read(key), read(cert)),
    );
    return this.#client;
  }

  get isRunning(): boolean {
    return this.#member?.exitCode === null && this.#member.signalCode === null;
  }

  async run(...words: readonly string[]): Promise<Outcome> {
    const own = CLUSTER_COMMANDS.includes(words[0] ?? '') ? ['--dir', this.dir] : [];
    let obeyed = Promise.resolve();
    const onProgress = (line: string): void => {
      if (line.includes('Start the member, unless')) obeyed = obeyed.then(() => this.start());
      if (line.includes('Stop the member, unless')) obeyed = obeyed.then(() => this.kill());
    };
    const result = await runCommand({ ...this.#command, onProgress }, ...words, ...own);
    await obeyed;
    appendFileSync(`${this.dir}.commands.log`, `$ quorate ${words.join(' ')}\n${result.error}${result.out}\n`);
    return outcomeOf(result);
  }

  async mustRun(...words: readonly string[]): Promise<void> {
    const { isOk, text } = await this.run(...words);
    ensure(isOk, `quorate ${words.join(' ')} fails on ${this.name}: ${text}`);
  }

  obey(printed: string): Promise<void> {
    return runPrinted(this.#command, printed);
  }

  start(): void {
    if (this.isRunning) return;
    const { file, args } = this.#command;
    this.log = '';
    this.#member = spawn(file, [...args, `--config-file=${this.dir}/quorate.yaml`], {
      env: withoutEtcdVariables(),
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    killAtExit(this.#member);
    this.#member.stderr?.on('data', (chunk: Buffer) => {
      this.log += String(chunk);
      appendFileSync(`${this.dir}.log`, chunk);
    });
  }

  async serves(): Promise<void> {
    const isReady = (): boolean => this.log.includes('ready to serve client requests');
    await until(`${this.name} serves`, () => isReady() || !this.isRunning, 60_000);
    ensure(isReady(), `${this.name} does not start: ${this.log.slice(-2000)}`);
  }

  async kill(): Promise<void> {
    if (this.isRunning && this.#member?.kill('SIGKILL') === true) await once(this.#member, 'close');
  }

  async close(): Promise<void> {
    this.#client?.close();
    await this.kill();
  }
}
