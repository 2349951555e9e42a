/**
 * Tests a report's claims by experiment. Only the report decides which trials run, and only their outcomes decide
 * whether a claim was false, so the trials also catch unforeseen combinations of faults.
 */
import { join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import type { CheckName, Report } from '#tools/doctor/checks.ts';
import type { Finding } from '#tools/doctor/finding.ts';
import { quorateCommand } from '../support/quorate-process.ts';
import type { Cluster, Member } from './cluster.ts';
import { reconnectFollowers, stop, type Injected } from './faults.ts';
import { run } from './run.ts';

const SLOW_WRITE_MS = 256;
const RESTART_CHECKS = ['certificates', 'peer-certificates', 'restart'] as const;

export class FalseClaim extends Error {
  override readonly name = 'FalseClaim';
}

export class Trials {
  /** The names of the trials that were made, with repetitions. */
  readonly made: string[] = [];
  readonly #cluster: Cluster;
  readonly #report: Report;
  readonly #injected: Injected;
  #serial = 0;

  constructor(cluster: Cluster, report: Report, injected: Injected) {
    this.#cluster = cluster;
    this.#report = report;
    this.#injected = injected;
  }

  /** Rejects with a FalseClaim. The trials that change the cluster come last. */
  async run(): Promise<void> {
    await this.#tryDisks();
    await this.#tryAuthentication();
    await this.#tryNewestBackup();
    for (const { server } of this.#injected.hanging) await server.kill();
    const quorum = this.#findings('quorum').find(({ status }) => status === 'ok');
    if (quorum === undefined || this.#cluster.running.length <= this.#cluster.members.length / 2) return;
    const serving = this.#cluster.running.filter((member) => this.#isOk('members', member));
    await this.#try('quorum', quorum.evidence, () => this.#writeAndRead(serving));
    await this.#tryTakeovers(serving);
    await this.#tryStops(serving);
  }

  #findings(check: CheckName, member?: Member): readonly Finding[] {
    const findings = this.#report.checks.find(({ name }) => name === check)?.findings ?? [];
    return findings.filter(({ members }) => member === undefined || members.includes(member.name));
  }

  #isOk(check: CheckName, member?: Member): boolean {
    const findings = this.#findings(check, member);
    return findings.length > 0 && findings.every(({ status }) => status === 'ok');
  }

  async #try(trial: string, claim: string, attempt: () => Promise<unknown>): Promise<void> {
    this.made.push(trial);
    await attempt().catch((error: unknown) => {
      const lines = messageOf(error).trim().split('\n');
      const outcome = lines.length > 1 ? `${lines[0]}: ${lines.at(-1)}` : lines[0];
      throw new FalseClaim(`doctor said "${claim}", but: ${outcome}`, { cause: error });
    });
  }

  #claim(check: CheckName, member: Member): string {
    return `${member.name}: ${this.#findings(check, member)[0]?.evidence}`;
  }

  async #tryDisks(): Promise<void> {
    const fastestMs = await this.#injected.endSlowDisks?.();
    if (fastestMs === undefined || fastestMs === Infinity) return;
    // A member that is cut off from the writes does not sync.
    const leader = this.#cluster.members[0] as Member;
    this.made.push('timed writes');
    if (this.#isOk('disk', leader) && fastestMs > SLOW_WRITE_MS) {
      const outcome = `the fastest write took ${Math.round(fastestMs)} ms`;
      throw new FalseClaim(`doctor said "${this.#claim('disk', leader)}", but: ${outcome}`);
    }
  }

  async #tryAuthentication(): Promise<void> {
    for (const member of this.#cluster.running.filter((each) => this.#isOk('authentication', each))) {
      await this.#try('anonymous read', this.#claim('authentication', member), async () => {
        for (const url of [...this.#cluster.configOf(member).clientUrls, member.address.listenPeerUrl])
          if (await this.#cluster.readsAnonymously(url)) throw new Error(`${url} served a key without credentials`);
      });
    }
  }

  async #tryNewestBackup(): Promise<void> {
    const claim = this.#findings('backup').find(
      ({ status, evidence }) => status === 'ok' && evidence.startsWith('the backup'),
    );
    if (claim !== undefined)
      await this.#try('restore', claim.evidence, () => this.#restore(this.#cluster.backedUpRevision));
  }

  async #tryTakeovers(serving: readonly Member[]): Promise<void> {
    const cluster = this.#cluster;
    const leader = this.#leaderOf(serving);
    if (!this.#isOk('backup') || leader === undefined) return;
    for (const member of serving.filter((each) => each !== leader)) {
      await cluster.lead(member);
      await this.#try('takeover', 'every member could write the backup', async () => {
        const revision = await cluster.write(member, `led by ${member.name}`);
        await cluster.untilBackedUp(revision, member);
        await this.#restore(revision);
      });
      // The followers may reach only this member.
      await cluster.lead(leader);
    }
  }

  async #tryStops(serving: readonly Member[]): Promise<void> {
    const tolerance = this.#findings('fault-tolerance').find(({ status }) => status === 'ok' || status === 'note');
    const mayFail = Number(/(\d+) may fail/.exec(tolerance?.evidence ?? '')?.[1] ?? 0);
    const leader = this.#leaderOf(serving);
    const inOrder = serving.toSorted((a, b) => Number(b === leader) - Number(a === leader));
    const restartable = inOrder.filter((member) => this.#isRestartable(member));
    const isWarned = RESTART_CHECKS.some((check) =>
      this.#findings(check).some(({ status }) => ['warning', 'failure', 'unknown'].includes(status)),
    );
    // A restart that doctor has warned of may break the cluster, and would then void its other claims.
    if (mayFail === 0 || (isWarned && this.#cluster.plan.prefersRestarts)) {
      // After an election, a follower may be cut off from its leader, whatever its files.
      reconnectFollowers(this.#cluster);
      for (const member of restartable) {
        await stop(member);
        await this.#restart([member]);
      }
      return;
    }
    for (const at of inOrder.keys()) {
      const stopped = [...inOrder, ...inOrder].slice(at, at + mayFail);
      await Promise.all(stopped.map(stop));
      const claim = `${tolerance?.evidence}" before the stop of "${stopped.map(({ name }) => name).join()}`;
      await this.#try('stop and write', claim, () =>
        this.#writeAndRead(inOrder.filter((each) => !stopped.includes(each))),
      );
      // A file may be broken on a member that cannot show it.
      const isUncertain = this.#cluster.plan.faults.size > 0 && !stopped.every((each) => restartable.includes(each));
      if (isWarned || isUncertain) return;
      await this.#restart(stopped);
    }
  }

  #isRestartable(member: Member): boolean {
    const findings = RESTART_CHECKS.flatMap((check) => this.#findings(check, member));
    return (
      findings.some(({ status }) => status === 'ok') &&
      findings.every(({ status }) => status === 'ok' || status === 'not-applicable')
    );
  }

  async #restart(members: readonly Member[]): Promise<void> {
    const names = members.map(({ name }) => name).join();
    await this.#try('restart', `${names}: certificates and files are fine`, async () => {
      await Promise.all(members.map(({ server }) => server.restart()));
      for (const member of members) await this.#cluster.read(member);
    });
  }

  #leaderOf(members: readonly Member[]): Member | undefined {
    const evidence = this.#findings('quorum')[0]?.evidence ?? '';
    return members.find(({ name }) => evidence.endsWith(`; ${name} leads`));
  }

  async #writeAndRead([writer, ...readers]: readonly Member[]): Promise<void> {
    if (writer === undefined) return;
    const key = `trial ${++this.#serial}`;
    await this.#cluster.write(writer, key);
    for (const reader of readers)
      if (!(await this.#cluster.read(reader, key))) throw new Error(`${reader.name} lacks a write of ${writer.name}`);
  }

  /** With the operator's key, and the default choice of the generation. */
  async #restore(revision: number): Promise<void> {
    const { folder, backupDir, backupKey } = this.#cluster;
    const { file, args } = quorateCommand();
    const dataDir = join(folder.dir, `restored-${++this.#serial}`);
    const flags = [`--from=file://${backupDir}`, `--key-file=${backupKey}`, `--data-dir=${dataDir}`, '--exact'];
    const { exitCode, out, error } = await run([file, ...args, 'restore', ...flags]);
    if (exitCode !== 0) throw new Error(`the restore failed: ${error}`);
    const restored = Number(/^Revision (\d+)/m.exec(out)?.[1]);
    if (!(restored >= revision)) throw new Error(`the restore has revision ${restored} instead of ${revision}`);
  }
}
