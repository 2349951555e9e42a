/**
 * Random lives of three kubeadm nodes under writes. Commands are killed at random times, and run again. KUBEADM_LIVES sets
 * the number of lives, and KUBEADM_SEED the first seed, which determines the draws but not the timing.
 */
import { randomInt } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import { ETCD_IMAGE } from '../../support/kubeadm/node-folder.ts';
import { etcdSince, lacks, LINUX, need, optional } from '../../support/needs.ts';
import { pick } from '../../support/pick.ts';
import { until } from '../../support/until.ts';
import { startCluster, type StandInCluster, type StandInNode } from './stand-in-node.ts';

const LIVES = Number(process.env['KUBEADM_LIVES'] ?? 0);
const FIRST_SEED = Number(process.env['KUBEADM_SEED'] ?? randomInt(1e6));
const STEPS = 8;
const KILL_MS_MAX = 8000;
const BROKEN_IMAGE = 'registry.example/broken/etcd:3.7.4-0';

const hasBackup = (node: StandInNode): boolean => node.manifest.includes('--backup-to=');

class Life {
  readonly taken: string[] = [];
  readonly #cluster: StandInCluster;
  readonly #random: SeededRandom;
  readonly #adopted = new Set<StandInNode>();
  /** They ran `recover`, and no `join` since. Only their data lists their peers. */
  readonly #founders = new Set<StandInNode>();

  constructor(cluster: StandInCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(seed);
  }

  async step(): Promise<void> {
    const { nodes, writer } = this.#cluster;
    const node = pick(this.#random, nodes);
    const steps = this.#adopted.has(node)
      ? (['revert', 'configure', 'backup', 'loseDisk', 'loseQuorum', 'adoptAll', 'failPower'] as const)
      : (['adopt', 'adopt', 'adoptAll', 'adoptBroken', 'failPower'] as const);
    const name = pick(this.#random, steps);
    this.taken.push(`${name} ${node.name}`);
    await this[name](node);
    await writer.expectNoLoss();
    await this.#check();
  }

  async adopt(node: StandInNode): Promise<void> {
    await this.#command(node, [...node.adopt, '--apply']);
    this.#adopted.add(node);
  }

  async adoptAll(): Promise<void> {
    for (const node of this.#cluster.nodes) await this.adopt(node);
  }

  async adoptBroken(node: StandInNode): Promise<void> {
    node.images.set(BROKEN_IMAGE, { file: 'false', args: [] });
    expect(await this.#command(node, ['adopt', '--apply', '--image', BROKEN_IMAGE], 1)).toContain('is back on etcd');
  }

  async revert(node: StandInNode): Promise<void> {
    await this.#command(node, ['revert', '--apply']);
    this.#adopted.delete(node);
  }

  async configure(node: StandInNode): Promise<void> {
    const value = 5000 + this.taken.length;
    await this.#command(node, ['configure', '--set', `snapshot-count=${value}`]);
    expect(node.manifest).toContain(`--snapshot-count=${value}`);
  }

  async backup(node: StandInNode): Promise<void> {
    const url = await this.#addBackup(node);
    expect(node.manifest).toContain(`--backup-to=${url}`);
  }

  async failPower(): Promise<void> {
    await Promise.all(this.#cluster.nodes.map(({ kubelet }) => kubelet.stopMember('SIGKILL')));
  }

  async loseDisk(node: StandInNode): Promise<void> {
    const voters = [...this.#adopted].filter((each) => each !== node);
    const differs = voters.length > 0 && voters.every((voter) => hasBackup(voter) !== hasBackup(node));
    await node.stopMember();
    rmSync(node.path('var/lib/etcd/member'), { recursive: true });
    const other = this.#cluster.nodes.find((each) => each !== node)!;
    const endpoints = this.#founders.has(node) ? ['--endpoints', other.url] : [];
    await this.#join(node, ['join', '--replace', node.name, ...endpoints], differs ? voters[0] : undefined);
  }

  async loseQuorum(survivor: StandInNode): Promise<void> {
    const { nodes, writer } = this.#cluster;
    await this.adoptAll();
    const lost = nodes.filter((node) => node !== survivor);
    const differing = lost.filter((node) => hasBackup(node) !== hasBackup(survivor));
    for (const node of lost) {
      await node.stopMember();
      if (this.#random.fraction() < 0.5) rmSync(node.path('var/lib/etcd/member'), { recursive: true });
    }
    const last = writer.revision;
    const output = await survivor.run('recover', '--apply', '--gone', lost.map(({ name }) => name).join());
    writer.forgive(Number(/up to revision (\d+)/.exec(output)?.[1]), last);
    this.#founders.add(survivor);
    for (const node of lost) {
      const knowsNoPeer = this.#founders.has(node) && !existsSync(node.path('var/lib/etcd/member'));
      const endpoints = knowsNoPeer ? ['--endpoints', survivor.url] : [];
      await this.#join(node, ['join', ...endpoints], differing.includes(node) ? survivor : undefined);
    }
  }

  /** `join` refuses a node whose backup setting no voter shares. The node then takes that of `voter`, as advised. */
  async #join(node: StandInNode, words: readonly string[], voter: StandInNode | undefined): Promise<void> {
    if (voter !== undefined) {
      expect(await this.#command(node, words, 1)).toContain('the settings do not fit the running cluster');
      if (hasBackup(voter)) await this.#addBackup(node);
      else await this.#command(node, ['configure', '--set', 'backup-to=null']);
    }
    await this.#command(node, words);
    this.#founders.delete(node);
  }

  /** Returns the backup's URL. */
  async #addBackup(node: StandInNode): Promise<string> {
    const { work } = this.#cluster;
    const [url, key] = [`file://${join(work, 'backup')}`, join(work, 'key')];
    if (!existsSync(key)) node.write('../key', 'k'.repeat(16) + '0123456789abcdef'.repeat(3));
    await this.#command(node, ['configure', '--backup-to', url, '--backup-key-file', key]);
    return url;
  }

  /** No command may restart another node's member. */
  async #command(node: StandInNode, words: readonly string[], status = 0): Promise<string> {
    const others = this.#cluster.nodes.filter((each) => each !== node);
    const starts = (): unknown[] => others.map(({ kubelet }) => kubelet.starts.get('etcd'));
    const before = starts();
    const killAfterMs = this.#random.fraction() < 0.7 ? this.#random.fraction() * KILL_MS_MAX : undefined;
    let result = await node.attempt(words, {}, killAfterMs);
    if (result.status === null) result = await node.attempt(words);
    expect(result.status, `${words.join(' ')}\n${result.error}${result.out}\n${node.kubelet.log}`).toBe(status);
    expect(starts()).toEqual(before);
    return result.error + result.out;
  }

  async #check(): Promise<void> {
    const { nodes } = this.#cluster;
    let table = '';
    const allServe = async (): Promise<boolean> => (table = await nodes[0].run('members')).match(/ ok /g)?.length === 3;
    await until('all members serve', allServe, 300_000);
    for (const node of nodes) {
      const isAdopted = this.#adopted.has(node);
      expect(table).toMatch(new RegExp(`^${node.name} .* ${isAdopted ? 'quorate' : 'etcd'} `, 'm'));
      expect(node.manifest).toContain(`image: ${isAdopted ? RELEASE_IMAGE : ETCD_IMAGE}`);
      expect(node.manifest).toContain('--quota-backend-bytes=4000000000 # Raised by hand.');
    }
    if (this.#adopted.size === 0) expect(this.#cluster.recorded()).not.toHaveProperty('imageTag');
    if (this.#adopted.size === nodes.length) expect(this.#cluster.recorded()).toHaveProperty('imageTag');
  }
}

const seeds = Array.from({ length: Math.max(1, LIVES) }, (_, at) => FIRST_SEED + at);

test.skipIf(lacks(optional(need('KUBEADM_LIVES', () => LIVES > 0)), LINUX, etcdSince('3.7'))).each(seeds)(
  'a life of kubeadm nodes with seed %i',
  { timeout: 3_600_000 },
  async (seed) => {
    const cluster = await startCluster(3);
    const life = new Life(cluster, seed);
    try {
      while (life.taken.length < STEPS) await life.step();
      expect(await cluster.writer.expectNoLoss()).toBeGreaterThan(STEPS);
    } finally {
      console.info(`seed ${seed}: ${life.taken.join(', ')}`);
    }
  },
);
