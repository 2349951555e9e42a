/** Counts what writes cost a cluster. Counts vary much less with the machine's load than times do. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CaseContext, cost, type Measurement } from '../case.ts';
import { pageFaults } from './proc.ts';
import type { Server } from './server.ts';

/** Sums over the members. */
interface Counts {
  readonly cpuSeconds: number;
  readonly pageFaults: number;
  readonly fullCollections: number;
  readonly allocatedBytes: number;
}

export class WriteCosts {
  /** The command prefix of each member, which also needs the probe. */
  readonly wrapper: readonly string[] = [];
  /** undefined for etcd, because Go does not use malloc. */
  readonly #file: string | undefined;

  /** Needs `cc`. */
  constructor({ dir, kind }: CaseContext) {
    if (kind === 'etcd') return;
    const library = join(dir, 'count-allocations.so');
    execFileSync('cc', [
      '-O2',
      '-std=gnu23',
      '-shared',
      '-fPIC',
      '-o',
      library,
      join(import.meta.dirname, 'count-allocations.c'),
    ]);
    this.#file = join(dir, 'allocations');
    writeFileSync(this.#file, Buffer.alloc(8));
    this.wrapper = ['env', `LD_PRELOAD=${library}`, `ALLOCATIONS_FILE=${this.#file}`];
  }

  /** Runs `work`, which resolves with its number of writes. Without a write, there are no figures. */
  async during(servers: readonly Server[], work: () => Promise<number>): Promise<Measurement[]> {
    const before = await this.#read(servers);
    const writes = await work();
    if (writes === 0) {
      console.error('SKIPPED the costs of a phase: it completed no write');
      return [];
    }
    const after = await this.#read(servers);
    const each = (count: keyof Counts): number => (after[count] - before[count]) / writes;
    const common = [
      cost('CPU per write', 1e6 * each('cpuSeconds'), 'µs'),
      cost('page faults per write', each('pageFaults'), 'times'),
    ];
    if (this.#file === undefined) return common;
    return [
      ...common,
      cost('allocated per write', each('allocatedBytes') / 1000, 'kB'),
      cost('full collections per 1,000 writes', 1000 * each('fullCollections'), 'times'),
    ];
  }

  async #read(servers: readonly Server[]): Promise<Counts> {
    const sum = async (read: (server: Server) => Promise<number>): Promise<number> =>
      (await Promise.all(servers.map(read))).reduce((a, b) => a + b);
    return {
      allocatedBytes: this.#file === undefined ? 0 : Number(readFileSync(this.#file).readBigUInt64LE()),
      cpuSeconds: await sum((server) => server.cpuSeconds()),
      pageFaults: await sum(({ pid }) => pageFaults(pid)),
      fullCollections: await sum((server) => server.fullCollections()),
    };
  }
}
