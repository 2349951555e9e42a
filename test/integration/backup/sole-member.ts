/** A single member that writes a backup and restores from it, with helpers that alter its disk. */
import { cp, mkdir, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import { BackupDestination } from './backup-destination.ts';

export type Cleanups = (() => Promise<unknown>)[];

export interface SoleMemberOptions {
  readonly destination?: BackupDestination;
  /** The WAL is outside the data directory. */
  readonly hasWalDir?: boolean;
}

export class SoleMember {
  readonly destination: BackupDestination;
  readonly server: ServerProcess;
  /** Holds the data directory and a separate WAL directory. */
  readonly volume: string;
  readonly dataDir: string;

  private constructor(destination: BackupDestination, server: ServerProcess, volume: string) {
    this.destination = destination;
    this.server = server;
    this.volume = volume;
    this.dataDir = server.dataDir;
  }

  static async start(cleanups: Cleanups, options: SoleMemberOptions = {}): Promise<SoleMember> {
    const destination = options.destination ?? (await BackupDestination.make());
    const volume = join(destination.dir, 'volume');
    await mkdir(volume);
    const flags = [`--backup-to=${destination.url}`, `--restore-from=${destination.url}`, '--backup-interval=100ms'];
    if (options.hasWalDir === true) flags.push(`--wal-dir=${join(volume, 'wal')}`);
    cleanups.push(() => destination.remove());
    const server = await startQuorate({ flags, dataDir: join(volume, 'data'), readyTimeoutMs: 60_000 });
    cleanups.push(() => server.stop());
    return new SoleMember(destination, server, volume);
  }

  /** The flags with which a restore tool makes a data directory for this member. */
  get restoreFlags(): string[] {
    const peerUrl = `http://127.0.0.1:${this.server.peerPort}`;
    const { name } = this.server;
    return [
      `--data-dir=${this.dataDir}`,
      `--name=${name}`,
      `--initial-cluster=${name}=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
  }

  /** Sets the test's only key. Resolves to the revision. */
  put(value: string): Promise<number> {
    return this.withClient(async (client) => Number((await client.put({ key: 'k', value })).header.revision));
  }

  value(): Promise<string | undefined> {
    return this.withClient(async (client) => {
      const [found] = (await client.range({ key: 'k' })).kvs;
      return found && Buffer.from(found.value).toString();
    });
  }

  /** Stops the member once the backup holds the value. */
  async putAndStop(value: string): Promise<void> {
    await this.put(value);
    await this.stop();
  }

  /** A graceful stop completes the backup. */
  async stop(): Promise<void> {
    this.server.signal('SIGTERM');
    await this.server.exited();
  }

  /** Resolves to the log of a start that must fail. */
  async refusal(...flags: readonly string[]): Promise<string> {
    const isStarted = await this.server.restart(flags).then(
      () => true,
      () => false,
    );
    if (isStarted) throw new Error(`the member started:\n${this.server.logTail()}`);
    await this.server.exited();
    return this.server.logTail();
  }

  async loseVolume(): Promise<void> {
    await rm(this.volume, { recursive: true });
    await mkdir(this.volume);
  }

  /** Copies the volume of the stopped member. The returned function rolls the volume back to the copy. */
  async copyVolume(name = 'copy'): Promise<() => Promise<void>> {
    const copy = join(this.destination.dir, name);
    await cp(this.volume, copy, { recursive: true });
    return async () => {
      await rm(this.volume, { recursive: true });
      await cp(copy, this.volume, { recursive: true });
    };
  }

  /** The paths of a folder backup's objects of one kind, oldest first. */
  async objects(kind: 'snapshot' | 'log'): Promise<string[]> {
    const root = join(this.destination.dir, 'backup');
    const names = await readdir(root, { recursive: true }).catch(() => []);
    return names
      .filter((name) => name.includes(`/${kind}-`))
      .sort()
      .map((name) => join(root, name));
  }

  async untilLogged(text: string): Promise<void> {
    await until(`"${text}" in the log`, () => Promise.resolve(this.server.logTail().includes(text)));
  }

  async withClient<T>(body: (client: RawClient) => Promise<T>): Promise<T> {
    using client = new RawClient(this.server.endpoint);
    return await body(client);
  }
}

export async function flipBit(path: string): Promise<void> {
  const bytes = await readFile(path);
  const middle = Math.floor(bytes.length / 2);
  bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle);
  await writeFile(path, bytes);
}
