/** A cluster that was set up by hand, and its operator, who follows the messages. Every start and check is judged here. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SKIPPABLE } from '#tools/doctor/checks.ts';
import { pick } from '../../support/pick.ts';
import type { Command } from '../../support/server-process.ts';
import { WAIT_MS } from '../../support/until.ts';
import type { Round } from '../campaign.ts';
import { BEGIN_ANEW, DISMISS, GENERATION, MKDIR, runPrinted } from './advice.ts';
import type { Backup, Outcome } from './backup.ts';
import { Clients } from './clients.ts';
import { EMPTY } from './destination.ts';
import { ensure, ensureHas, type Keys } from './ledger.ts';
import type { Member, Members } from './members.ts';

/** What the members' directories hold at their next start. */
export type Disk =
  | 'own'
  | 'empty'
  /** An older copy. */
  | 'reverted'
  /** A restored database, copied into an empty member's directory. */
  | 'foreign'
  /** A state that `quorate restore` took from the backup. */
  | 'restored'
  /** Another state that the operator has chosen explicitly. */
  | 'chosen';

export interface Settings {
  readonly restoresAtStart: boolean;
  /** Retention acts within a round. */
  readonly keepsBriefly: boolean;
}

/** A member without data may wait for its backup, which then returns after this time. */
const OUTAGE_MS = 3000;
const ADVICE_MAX = 6;
const DOCTOR_GAP_MS = 1500;
const KEEP_LOCAL = '--restore-keep-local-data';
const ONLY_BACKUP = `--skip=${SKIPPABLE.filter((name) => name !== 'backup').join()}`;

export class Site {
  readonly round: Round;
  readonly settings: Settings;
  readonly members: Members;
  readonly backup: Backup;
  readonly clients: Clients;
  disk: Disk = 'empty';
  /** The keys that a reverted disk has lost. */
  reverted: Keys = new Set();
  /** Whether the destination has held the history of this data. The members must then notice its absence. */
  isBackedUp = false;
  /** A member whose setting for the key is missing. */
  keyless: Member | undefined;
  /** For all further starts. */
  readonly flags: string[] = [];
  readonly #command: Command;

  constructor(command: Command, round: Round, settings: Settings, members: Members, backup: Backup) {
    this.#command = command;
    this.round = round;
    this.settings = settings;
    this.members = members;
    this.backup = backup;
    this.clients = new Clients(() => members.running.map(({ client }) => client));
  }

  chance(probability: number): boolean {
    return this.round.random.fraction() < probability;
  }

  addKey(): void {
    const file = join(this.round.directory, `${this.backup.keyFiles.length}.key`);
    writeFileSync(file, randomBytes(32).toString('hex'), { mode: 0o600 });
    this.backup.keyFiles.unshift(file);
  }

  /** Records what the stopped members' directories hold now. */
  setDisk(disk: Disk, keys: Keys): void {
    this.disk = disk;
    this.isBackedUp &&= disk === 'reverted';
    this.clients.reset(keys);
  }

  flagsOf(member: Member): string[] {
    const { url } = this.backup.destination;
    const [key, ...former] = member === this.keyless ? [] : this.backup.keyFiles;
    const { restoresAtStart, keepsBriefly } = this.settings;
    return [
      `--backup-to=${url}`,
      '--backup-interval=100ms',
      ...(keepsBriefly ? ['--backup-keep=1s'] : []),
      ...(key === undefined ? [] : [`--backup-key-file=${key}`]),
      ...(restoresAtStart ? [`--restore-from=${url}`] : []),
      ...(restoresAtStart && former.length > 0 ? [`--restore-key-files=${former.join()}`] : []),
      ...this.flags,
    ];
  }

  /** Starts the members, and does what each refusal asks for until they serve. */
  async start(once: readonly string[] = []): Promise<void> {
    const { destination } = this.backup;
    // A start that compares itself with the backup, or chooses over it, is judged by what that holds now.
    if (this.disk !== 'own') await this.backup.survey();
    for (let attempt = 1, flags = once; ; attempt++) {
      const { outage } = destination;
      const starting = this.members.start((member) => [...this.flagsOf(member), ...flags]);
      if (this.disk === 'empty' && outage !== undefined && outage !== EMPTY) {
        const waits = await Promise.race([starting.then(() => false), sleep(OUTAGE_MS, true)]);
        if (waits) this.endOutage();
      }
      const refusal = await starting;
      if (refusal === undefined) return this.#judgeStart(outage);
      this.round.note(`the start is refused: ${refusal.split('\n').at(-1)}`);
      ensure(attempt < ADVICE_MAX, `no advice leads to a start: ${refusal}`);
      flags = await this.#follow(refusal, outage);
    }
  }

  endOutage(): void {
    if (this.backup.destination.outage !== undefined) this.round.note('the destination returns');
    this.backup.destination.end();
  }

  async #judgeStart(outage: string | undefined): Promise<void> {
    const { ledger, destination } = this.backup;
    const served = await this.clients.read();
    const what = `a start on ${this.disk} data`;
    this.round.note(`${what} serves ${served.size} keys`);
    ensureHas(what, served, this.clients.held);
    // Nothing tells an empty bucket from that of a first installation.
    const looksNew = outage === EMPTY && destination.store === 's3';
    if (this.disk === 'empty' && this.settings.restoresAtStart && !looksNew) ensureHas(what, served, ledger.wanted);
    if (this.disk === 'reverted' && outage === undefined)
      ensureHas(what, served, ledger.wanted.intersection(this.reverted));
    const isChosen = this.disk === 'chosen' || this.disk === 'foreign';
    if (isChosen || this.disk === 'restored') ledger.choose(served);
    // Such a state replaces what its first listing shows.
    if (isChosen && outage === EMPTY) ledger.isUnordered = true;
    // A reverted member may find out later.
    if (this.disk !== 'reverted') this.disk = 'own';
    this.clients.reset(served);
  }

  /** Fails a needless refusal, and otherwise removes its cause. Resolves to the flags for the next start. */
  async #follow(refusal: string, outage: string | undefined): Promise<string[]> {
    const { backup, disk } = this;
    const needless = `a start on ${disk} data is refused without need: ${refusal}`;
    if (disk === 'empty' && outage !== undefined) {
      this.endOutage();
      return [];
    }
    await backup.survey();
    if (disk === 'empty' && this.settings.restoresAtStart) {
      const [mkdir] = refusal.match(MKDIR) ?? [];
      if (mkdir !== undefined && backup.lines.length === 0) await this.#obey(mkdir);
      else {
        ensure(backup.ledger.mayRefuse, needless);
        await this.#dismiss(refusal);
      }
      return [];
    }
    const isChoice = disk === 'restored' || disk === 'chosen';
    ensure(disk === 'own' ? !this.clients.mayHave(backup.ledger.wanted) : !isChoice, needless);
    ensure(/restore|--dismiss/i.test(refusal), `the refusal names no way out: ${refusal}`);
    this.endOutage();
    if (disk !== 'empty' && refusal.includes(KEEP_LOCAL) && !backup.ledger.mayRefuse && this.chance(0.5)) {
      this.round.note(`the operator starts with ${KEEP_LOCAL}`);
      this.disk = 'chosen';
      return [KEEP_LOCAL];
    }
    await this.restore();
    return [];
  }

  async #obey(printed: string): Promise<void> {
    this.round.note(`the operator runs: ${printed}`);
    await runPrinted(this.#command, printed);
  }

  /** Keeps one of the histories that a refusal names, and dismisses the others. */
  async #dismiss(refusal: string): Promise<void> {
    const { backup } = this;
    let kept: string | undefined;
    // To dismiss a history reopens the one that it had replaced.
    for (let [attempt, message] = [1, refusal]; ; attempt++) {
      const [printed] = message.match(DISMISS) ?? [];
      const named = [...new Set(message.match(GENERATION))];
      ensure(printed !== undefined && named.length > 1, `the refusal prints no dismissal: ${message}`);
      ensure(attempt < ADVICE_MAX, `no dismissal leads to a restore: ${message}`);
      kept ??= pick(this.round.random, named);
      for (const other of named.filter((name) => name !== kept)) await this.#obey(printed.replace('GENERATION', other));
      backup.ledger.keep(kept);
      const { isOk, keys, text } = await backup.restoreCopy();
      if (isOk) return ensureHas('the restore after a dismissal', keys, backup.ledger.wanted);
      message = text;
    }
  }

  async #dismissUntilOneIsLeft(): Promise<void> {
    const { ledger } = this.backup;
    if (!ledger.mayRefuse) return;
    const { isOk, text, keys } = await this.backup.restoreCopy();
    if (isOk) ensureHas('a successful restore', keys, ledger.wanted);
    else await this.#dismiss(text);
    ledger.isUnordered = false;
  }

  /** Erases the stopped members' data as operators do: the whole directory, or only what etcd keeps in it. */
  erase(): void {
    this.members.erase(this.chance(0.5) ? 'member' : '');
    this.setDisk('empty', new Set());
  }

  /** Replaces the stopped members' data with the newest state, or the one that `target` selects. */
  async restore(target: readonly string[] = []): Promise<void> {
    const { backup } = this;
    await backup.survey();
    await this.#dismissUntilOneIsLeft();
    this.round.note(`the operator runs: quorate restore ${target.join(' ')}`);
    this.erase();
    for (const { server, identity } of this.members.all) {
      const { isOk, text, keys } = await backup.restore(server.dataDir, [...identity, ...target]);
      ensure(isOk, `restore refuses a sound backup: ${text}`);
      if (target.length === 0) ensureHas('a successful restore', keys, backup.ledger.wanted);
      this.setDisk('restored', keys);
    }
  }

  /** With the destination in place, waits until one generation has every key of the members. */
  async settle(): Promise<void> {
    const { backup, members, clients } = this;
    let [deadlineMs, doctorMs, problem] = [Date.now() + WAIT_MS, Date.now() + DOCTOR_GAP_MS, ''];
    // Where its history has returned, a member must continue by itself.
    let mayBeginAnew = !this.isBackedUp;
    for (; ; await sleep(50)) {
      if (members.running.length < members.all.length) {
        await this.#restartAfterExit();
        deadlineMs = Date.now() + WAIT_MS;
      } else if (await members.reportsBackedUp()) {
        const failure = await backup.trySurvey();
        if (failure === undefined && backup.ledger.holds(clients.held) && (await members.reportsBackedUp())) break;
        problem = failure ?? problem;
      }
      ensure(Date.now() < deadlineMs, `the backup does not catch up: ${problem}\n${members.log}`);
      if (Date.now() < doctorMs) continue;
      problem = (await this.#doctor()).text;
      const [beginAnew] = `${problem}\n${members.log}`.match(BEGIN_ANEW) ?? [];
      if (beginAnew !== undefined && mayBeginAnew) {
        await this.#obey(beginAnew);
        [mayBeginAnew, deadlineMs] = [false, Date.now() + WAIT_MS];
      }
      doctorMs = Date.now() + DOCTOR_GAP_MS;
    }
    this.isBackedUp = true;
    this.disk = 'own';
  }

  /** A member may stop itself once it can read a backup that is ahead of it. */
  async #restartAfterExit(): Promise<void> {
    const { log } = this.members;
    this.round.note(`a member exits: ${log.split('\n').at(-1)}`);
    await this.members.stop();
    await this.backup.survey();
    const isBehind = this.disk === 'reverted' || !this.clients.mayHave(this.backup.ledger.wanted);
    ensure(isBehind, `a member exits although it has all that the backup holds: ${log}`);
    await this.start();
  }

  /** Runs the four readers on a settled backup. */
  async audit(): Promise<void> {
    const { backup, clients } = this;
    const isSound = !backup.ledger.isAmbiguous && clients.mayHave(backup.ledger.wanted);
    await Promise.all([
      backup.judgeReaders(),
      isSound && backup.ledger.mayRefuse ? undefined : this.#judgeChecks(isSound),
    ]);
  }

  /** Members whose history is out of reach must fail their checks, and must not begin a backup in its place. */
  async auditOutage(): Promise<void> {
    const { destination } = this.backup;
    if (!this.isBackedUp || destination.outage === undefined) return;
    await (this.chance(0.3) ? this.backup.judgeReaders() : this.#judgeChecks(false));
    if (destination.outage !== EMPTY) return;
    const snapshot = (await destination.objectsOfStandIn()).find((name) => name.includes('/snapshot-'));
    ensure(snapshot === undefined, `a member has written ${snapshot} to a destination that lacks its history`);
  }

  async #judgeChecks(isSound: boolean): Promise<void> {
    const { backup, members } = this;
    const options = [members.endpoints, `--work-dir=${this.round.directory}`, `--wait=${isSound ? 20 : 1}s`];
    const [drill, doctor] = await Promise.all([
      backup.run('drill', backup.destination.url, ...options, ...backup.keyFlags),
      this.#doctor(),
    ]);
    this.round.note(`the drill exits with ${drill.exitCode}, and doctor with ${doctor.exitCode}`);
    for (const [name, { isOk, text }] of Object.entries({ drill, doctor }))
      ensure(
        isSound || !isOk,
        `${name} passes, although the backup is away or has keys that the cluster lacks: ${text}`,
      );
    if (!isSound) return;
    ensure(drill.isOk, `the drill fails a sound backup: ${drill.text}`);
    // The members' own checks may still show the outage.
    const passes = ({ exitCode }: Outcome): boolean => exitCode === 0 || (exitCode === 2 && backup.hasGap);
    for (let last = doctor, deadlineMs = Date.now() + WAIT_MS; !passes(last); last = await this.#doctor())
      ensure(Date.now() < deadlineMs, `doctor fails a sound backup: ${last.text}`);
  }

  #doctor(): Promise<Outcome> {
    return this.backup.run('doctor', this.members.endpoints, ONLY_BACKUP, '-w', 'simple');
  }

  /** Leaves one history, and a cluster that continues it. */
  async resolve(): Promise<void> {
    const { backup, clients } = this;
    if (!backup.ledger.mayRefuse && clients.mayHave(backup.ledger.wanted)) return;
    await this.#dismissUntilOneIsLeft();
    if (!clients.mayHave(backup.ledger.wanted) || backup.ledger.hasGivenUpAnyOf(clients.held)) {
      await this.members.stop();
      await this.restore();
      await this.start();
    }
    await clients.write(1);
    await this.settle();
    await this.audit();
  }
}
