/** The truth that the commands are tested against: the machines, their clusters, and what each cluster owes its clients. */
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SeededRandom } from '#core/base/random.ts';
import { pick } from '../support/pick.ts';
import type { Run } from './host.ts';
import type { Machine, Site } from './machine.ts';

export type Invariant = 'quorum' | 'writes' | 'backup' | 'effect' | 'advice';

export class Violation extends Error {
  readonly invariant: Invariant;

  constructor(invariant: Invariant, message: string) {
    super(message);
    this.invariant = invariant;
  }
}

export function ensure(holds: boolean, invariant: Invariant, message: string): asserts holds {
  if (!holds) throw new Violation(invariant, message);
}

export interface Member {
  readonly id: string;
  readonly name: string;
  readonly machine: Machine;
  readonly isLearner: boolean;
}

export interface Backup {
  readonly url: string;
  /** The operator's copy. */
  readonly keyFile: string;
}

export interface Cluster {
  readonly id: string;
  /** The last linearizable list. */
  members: readonly Member[];
  /** The revision of each key that the cluster has acknowledged, or that `recover` has promised. */
  readonly owed: Map<string, number>;
  backup?: Backup | undefined;
  /** The revision that the backup was last seen to reach. */
  backedUp?: number;
  /** A recovery has declared its machines gone. */
  isReplaced?: boolean;
  /** The cluster that its recovery has replaced, and the names of the members that the command has given up. */
  givenUp?: { readonly cluster: Cluster; readonly names: readonly string[] };
}

/** The member that a machine last ran. A clone has none. */
export interface Identity {
  readonly cluster: Cluster;
  readonly id: string;
  /** The process that reported it. */
  readonly run: Run | undefined;
  hasData: boolean;
}

export interface Invitation {
  readonly path: string;
  readonly cluster: Cluster;
  readonly ca: string;
  readonly members: readonly Member[];
}

export type Settings = Readonly<Record<string, string | number>>;

export interface Command {
  readonly machine: Machine;
  /** Such as `join` or `certs issue app`. */
  readonly verb: string;
  readonly argument?: string;
  readonly flags?: Readonly<Record<string, string | true | undefined>>;
  readonly invitation?: Invitation | undefined;
  /** The content of --settings. */
  readonly settings?: Settings;
  /** The operator means to begin an empty cluster. */
  readonly founds?: boolean;
}

export class World {
  readonly site: Site;
  readonly machines: readonly Machine[];
  readonly clusters = new Map<string, Cluster>();
  readonly identities = new Map<Machine, Identity>();
  /** Every invitation of `main` and of the clusters that it was recovered from. */
  readonly invitations: Invitation[] = [];
  /** The commands that have changed a cluster. */
  readonly history: Command[] = [];
  /** Members that need not write the backup: a command has warned of it, or they have lost the volume since. */
  readonly excused = new Set<Machine>();
  /** The settings of which `configure` has said that kubeadm keeps them. */
  readonly keptByKubeadm = new Map<string, string>();
  readonly counts: Record<string, number> = {};
  /** The cluster that the operator cares for. */
  main: Cluster = { id: '', members: [], owed: new Map() };
  /** The invitation of a second cluster with the same CA. */
  second: Invitation | undefined;
  /** The clients write nothing. */
  isIdle = false;
  random = new SeededRandom(0);
  /** Set if commands are killed. The steps draw the same with and without it. */
  killRandom: SeededRandom | undefined;
  #files = 0;

  constructor(site: Site, machines: readonly Machine[]) {
    this.site = site;
    this.machines = machines;
  }

  /** The machines that hold the data of a voter. */
  holders(cluster: Cluster = this.main): Machine[] {
    const holds = ({ id, machine, isLearner }: Member): boolean => {
      const identity = this.identities.get(machine);
      return !isLearner && identity?.cluster === cluster && identity.id === id && identity.hasData;
    };
    return cluster.members.filter(holds).map(({ machine }) => machine);
  }

  /** The voters that run and reach each other, if they are a quorum. A replaced member may refuse to serve. */
  quorum(cluster: Cluster = this.main, without?: Machine): Machine[] {
    const running = this.holders(cluster).filter(
      (machine) => machine !== without && (cluster.isReplaced === true ? machine.isReady : machine.host.run),
    );
    const voters = cluster.members.filter(({ isLearner }) => !isLearner).length;
    const sides = Map.groupBy(running, ({ isCutOff }) => isCutOff);
    return [...sides.values()].find((side) => 2 * side.length > voters) ?? [];
  }

  get hasQuorum(): boolean {
    return this.quorum().length > 0;
  }

  /** The members of `main` that do not serve. */
  get absent(): Member[] {
    return this.main.members.filter(({ machine }) => !this.quorum().includes(machine));
  }

  get isHealthy(): boolean {
    return this.absent.length === 0 && !this.machines.some(({ isCutOff }) => isCutOff);
  }

  /** The machines that neither `main` nor the second cluster lists. */
  get spares(): Machine[] {
    const members = [...this.main.members, ...(this.second?.cluster.members ?? [])];
    return this.machines.filter((machine) => !members.some((member) => member.machine === machine));
  }

  pick<const T>(choices: readonly T[]): T {
    if (choices.length === 0) throw new Error('a step has nothing to choose from');
    return pick(this.random, choices);
  }

  /** Any earlier one; undefined where the hosts take none. */
  anyInvitation(): Invitation | undefined {
    return this.invitations.length === 0 ? undefined : this.pick(this.invitations);
  }

  chance(probability: number): boolean {
    return this.random.fraction() < probability;
  }

  /** A new path among the operator's files. */
  file(name: string, content?: string | Buffer): string {
    const path = join(this.site.work, `${name}-${++this.#files}`);
    if (content !== undefined) writeFileSync(path, content);
    return path;
  }

  count(table: 'step' | 'command' | 'advice' | 'check' | 'exclusion', row: string, outcome = ''): void {
    const key = [table, row, outcome].join('\t');
    this.counts[key] = (this.counts[key] ?? 0) + 1;
    if (table === 'advice' || table === 'exclusion') this.log(`${table}: ${row}`);
  }

  log(line: string): void {
    const { work } = this.site;
    appendFileSync(
      join(work, 'transcript'),
      `${new Date().toISOString().slice(11, 21)} ${line.replaceAll(`${work}/`, '')}\n`,
    );
  }
}

export function namesOf(items: readonly { readonly name: string }[]): string {
  return items.map(({ name }) => name).join();
}
