/**
 * Decides what a running member does about damaged, unreadable and diverged data, and about its peers' requests for help.
 *
 * Repair is crash-only: this class records the damage and requests a restart, and the start repairs the files
 * (bootstrap/repair). It reaches the data directory through IntegrityFiles.
 */
import { messageOf } from '#core/base/thrown.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Finding, Verification } from '#core/ports/verifier.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { Server } from '../core.ts';
import { PEER_CONDITIONS, type PeerCondition } from '../peers/peer-transport.ts';
import { BOOTSTRAP_TERM } from '../raft/bootstrap.ts';
import { may, type MemberStatus } from '../status.ts';
import type { Agreement } from './agreement.ts';
import type { ApplyDigests } from './apply-digests.ts';
import { DivergenceCheck } from './divergence-check.ts';
import { sendNote, type ReceivedNote } from '../peers/notes.ts';
import type { PeerSources } from './peer-sources.ts';
import { Scrubber, type ScrubOptions, type ScrubPace } from './scrubber.ts';
import { UnreadableWatch } from './unreadable-watch.ts';

/** The first request for a state waits this long for the connections to the peers. */
const FIRST_TICK_MS = 200;

export interface IntegrityOptions {
  readonly scrub: ScrubOptions;
  /** See UnreadableWatchDeps.retryMs. */
  readonly readRetryMs: number;
  readonly autoRepair: boolean;
  /** The last run ended abnormally, so the first scrub begins early. */
  readonly scrubsEarly: boolean;
}

export interface Damage extends Finding {
  /** Set if only the state of these members can repair it. Their IDs are in hexadecimal. */
  readonly majority?: readonly string[] | undefined;
}

/** The member's data directory. Each change is durable when its function returns. */
export interface IntegrityFiles {
  readonly repairs: {
    detected(damage: Damage & { readonly peersDiffer: boolean }): void;
    completed(source: 'peer'): void;
    caughtUp(): void;
  };
  /** Removes the marker of a member that has caught up. */
  readonly endRejoining: () => void;
  /** See ScrubberDeps.begin. undefined: the files are not scrubbed. */
  readonly beginVerification: ((pace: ScrubPace | undefined) => Verification | undefined) | undefined;
  readonly onVerified: () => void;
  /** Whether the storage that holds `file` reads a newly written file. */
  readonly readsNewFile: (file: Finding['file']) => boolean;
  readonly readsWal: () => Promise<boolean>;
  readonly hasOnlyWalDamage: () => boolean;
  readonly rewriteWal: () => void;
  /** Whether a peer's state may not fit beside the database that was set aside. */
  readonly lacksSpaceForState: () => boolean;
  readonly isSetAsideExpendable: () => boolean;
  readonly deleteSetAside: () => void;
  /** Keeps the open database under a unique name, and returns its path. */
  readonly keepOpenDatabase: () => string;
  /** Stores the member list for a start that has no database. */
  readonly savePeers: () => void;
}

/** Calls `record`, and restarts the member, whose start then continues the repair. */
export type Restart = (reason: string, record?: () => void) => void;

/** The work of a member that has set its database aside. */
export interface StateWait {
  /** The log continues from a state at this index or a later one. */
  readonly indexMin: number;
  tick(): void;
  receive(note: ReceivedNote): void;
  /** Called once a state has been stored, or the member stops. */
  end(): void;
}

export interface IntegrityDeps {
  readonly server: Pick<
    Server,
    'alarms' | 'applyLoop' | 'backend' | 'clock' | 'cluster' | 'core' | 'limits' | 'memberId' | 'transport' | 'volumes'
  >;
  readonly raft: Pick<Raft, 'hasUnappliedChange' | 'neverLead'>;
  readonly status: () => MemberStatus;
  readonly digests: ApplyDigests;
  readonly agreement: Agreement;
  readonly files: IntegrityFiles;
  readonly askPeers: () => Promise<PeerSources>;
  /** Returns undefined if the member has a database. */
  readonly awaitState: (restart: Restart) => StateWait | undefined;
  readonly logger: Logger;
  /** Restarts the member. undefined: damage is fatal. */
  readonly onDamage: (() => void) | undefined;
  readonly onFatal: (what: string, error: Error) => void;
}

export class Integrity {
  readonly digests: ApplyDigests;
  readonly scrubber: Scrubber;
  readonly agreement: Agreement;
  readonly divergence: DivergenceCheck;
  readonly #unreadable: UnreadableWatch;
  readonly #options: IntegrityOptions;
  readonly #deps: IntegrityDeps;
  /** Set until a state for this member's log has been stored. */
  #wait: StateWait | undefined;
  #isDamaged = false;
  #isStopped = false;
  #cancelTick: (() => void) | undefined;

  constructor(options: IntegrityOptions, deps: IntegrityDeps) {
    const { server, digests, agreement, files, logger } = deps;
    const { alarms, backend, clock, cluster, core, memberId, transport, volumes } = server;
    this.#options = options;
    this.#deps = deps;
    this.digests = digests;
    this.agreement = agreement;
    this.scrubber = new Scrubber(options.scrub, {
      clock,
      logger,
      begin: (pace) => this.#beginVerification(pace),
      fileBytes: () => backend.sizeBytes(),
      usedBytes: () => backend.sizeInUseBytes(),
      spareBytes: () => volumes?.availableBytes ?? Infinity,
      onFinding: (finding) => this.#reportFinding(finding),
      onPassed: () => {
        this.#unreadable.passed();
        files.onVerified();
      },
    });
    this.#unreadable = new UnreadableWatch({
      clock,
      logger,
      retryMs: options.readRetryMs,
      scrub: () => this.scrubber.retry(),
      hasSource: (file) => this.#mayReplaceUnreadable(file),
      onLasting: (finding) => {
        if (!this.#isStopped) this.report(finding);
      },
    });
    this.divergence = new DivergenceCheck({
      alarms,
      cluster,
      core,
      memberId,
      transport,
      logger,
      digests,
      agreement,
      verify: () => this.scrubber.verifyNow(),
      onOutvoted: (fault, ids) => this.report({ file: 'database', fault, majority: ids.map((id) => id.toString(16)) }),
    });
    this.#wait = deps.awaitState((reason, record) => this.#restart(reason, record));
  }

  // The conditions that this class owns: see status.ts.

  get awaitsState(): boolean {
    return this.#wait !== undefined;
  }

  get isDamaged(): boolean {
    return this.#isDamaged;
  }

  get isDiffering(): boolean {
    return this.agreement.differing.length > 0;
  }

  get isInDoubt(): boolean {
    return this.divergence.isInDoubt;
  }

  get isUnreadable(): boolean {
    return this.#unreadable.isUnreadable;
  }

  /** See PeerServiceDeps. */
  get wantedIndexMin(): number | undefined {
    return this.#wait?.indexMin;
  }

  /** See MemberProgress.conditions. */
  get peerConditions(): PeerCondition[] {
    const status = this.#deps.status();
    const holds: Record<PeerCondition, boolean> = {
      'no-log': !may(status, 'offerLog'),
      'no-database': !may(status, 'offerDatabase'),
      reconfiguring: this.#deps.raft.hasUnappliedChange,
      rejoining: status.isRejoining,
    };
    return PEER_CONDITIONS.filter((condition) => holds[condition]);
  }

  /** Whether an orderly stop would repair the WAL from memory. */
  get rewritesWal(): boolean {
    return this.#isDamaged && this.#options.autoRepair && this.#deps.files.hasOnlyWalDamage();
  }

  start(): void {
    const { files, logger } = this.#deps;
    if (this.awaitsState) logger.warn('waiting for a healthy member to replace the damaged database');
    if (files.beginVerification !== undefined) this.scrubber.start(this.#options.scrubsEarly);
    this.savePeers();
    this.#tickAfter(FIRST_TICK_MS);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#wait?.end();
    this.#cancelTick?.();
    this.agreement.save();
    return this.scrubber.stop();
  }

  /** Call once the WAL is closed, while the database is still open. */
  beforeClose(): void {
    if (!this.rewritesWal) return;
    const { files, logger } = this.#deps;
    try {
      files.rewriteWal();
    } catch (error) {
      logger.warn('cannot rewrite the damaged WAL: the next start repairs it', { error: messageOf(error) });
    }
  }

  /** Records the damage, and requests the restart that repairs it. */
  report(damage: Damage): void {
    const peersDiffer = this.isDiffering;
    this.#restart(damage.fault, () => this.#deps.files.repairs.detected({ ...damage, peersDiffer }));
  }

  /** `supply` sends this member's state to a peer, or returns false to refuse. */
  receive(note: ReceivedNote, supply: (to: bigint) => boolean): void {
    if (note.kind === 'state response') return this.#wait?.receive(note);
    if (note.kind !== 'state request') return this.divergence.receive(note);
    const { server, status } = this.#deps;
    const { applyLoop, cluster } = server;
    const hasState = applyLoop.appliedIndex >= note.from && applyLoop.appliedTerm > BOOTSTRAP_TERM;
    const canSupply = may(status(), 'supplyDatabase') && hasState && cluster.member(note.sender) !== undefined;
    sendNote(server, note.sender, { kind: 'state response', isAffirmed: canSupply && supply(note.sender) });
  }

  /** Call before a snapshot is stored. */
  beforeSnapshot(): void {
    const { files, logger } = this.#deps;
    if (!files.lacksSpaceForState()) return;
    if (!files.isSetAsideExpendable())
      return logger.warn('a snapshot may not fit beside damaged.mdb, which may hold data: move that file away');
    files.deleteSetAside();
    logger.warn('deleted the damaged database, because its replacement needs the space');
  }

  /** Call before a snapshot becomes durable. If this throws, the snapshot must not be used. */
  beforeSnapshotCommit(sender: bigint): void {
    const { server, files, logger } = this.#deps;
    if (this.agreement.differing.includes(sender) && server.applyLoop.appliedIndex > 0) {
      const fields = { 'peer-id': sender.toString(16), kept: files.keepOpenDatabase() };
      logger.warn('the snapshot is from a member with different data: keeping the database', fields);
    }
    this.agreement.beforeReplacement();
  }

  /** Call once a snapshot is durable. */
  snapshotStored(): void {
    this.#wait?.end();
    this.#wait = undefined;
  }

  /** Call once a snapshot has replaced the database. */
  snapshotInstalled(): void {
    this.agreement.replaced('snapshot');
    if (!this.#isDamaged) this.#deps.files.repairs.completed('peer');
    this.savePeers();
  }

  /** Call after each flush. */
  savePeers(): void {
    const { files, logger } = this.#deps;
    try {
      files.savePeers();
    } catch (error) {
      logger.debug('failed to save the member list', { error: messageOf(error) });
    }
  }

  #tickAfter(delayMs: number): void {
    const { clock, limits } = this.#deps.server;
    this.#cancelTick = clock.after(delayMs, () => {
      this.#tickAfter(limits.electionMs);
      if (this.#isDamaged) return;
      this.#wait?.tick();
      this.#unreadable.tick();
      this.divergence.tick();
      this.agreement.tick();
      this.#recordCatchUp();
    });
  }

  #recordCatchUp(): void {
    const { status, files, logger } = this.#deps;
    const { isNew, isRejoining, isStalled } = status();
    if (isNew || isRejoining || isStalled) return;
    try {
      files.endRejoining();
      files.repairs.caughtUp();
    } catch (error) {
      logger.debug('failed to record the end of the repair', { error: messageOf(error) });
    }
  }

  #beginVerification(pace: ScrubPace | undefined): Verification | undefined {
    const { isDamaged, isStalled, isWalDeleted } = this.#deps.status();
    // A finding would restart the process, whose open files may be the last copy.
    if (isWalDeleted) return undefined;
    // Opening a file on a stalled disk would block this thread.
    return isDamaged || isStalled ? undefined : this.#deps.files.beginVerification?.(pace);
  }

  /** A cluster member restarts only if its start can repair the file. Otherwise it would be missing from the quorum. */
  async #mayReplaceUnreadable(file: Finding['file']): Promise<boolean> {
    const { status, files, askPeers } = this.#deps;
    const { isSoleVoter, isStalled } = status();
    if (isSoleVoter) return true;
    if (isStalled || !files.readsNewFile(file)) return false;
    const sources = await askPeers();
    if (sources.log || file === 'wal' || !sources.state) return sources.log;
    // The quorum needs this member's vote, and the scrub has ended before the WAL.
    return files.readsWal();
  }

  /** An outdated index block may have caused the differing results. The revisions are then wrong, although they verify. */
  #reportFinding(finding: Finding): void {
    if (this.#deps.status().isWalDeleted) return;
    if (finding.isUnreadable === true) return void this.#unreadable.failed(finding);
    const { cluster, memberId } = this.#deps.server;
    const hasDiverged = finding.areRevisionsSound === true && this.isInDoubt;
    const others = cluster.members().filter(({ id }) => id !== memberId && !this.agreement.differing.includes(id));
    this.report({ ...finding, ...(hasDiverged && { majority: others.map(({ id }) => id.toString(16)) }) });
  }

  /** Without the record, a restart could meet the same damage again and again. */
  #restart(fault: string, record?: () => void): void {
    if (this.#isDamaged) return;
    const { raft, onDamage, onFatal } = this.#deps;
    this.#isDamaged = true;
    raft.neverLead('damaged');
    try {
      record?.();
    } catch (error) {
      return onFatal('found damaged data, and cannot record that', new Error(`${fault}; ${messageOf(error)}`));
    }
    if (onDamage === undefined) onFatal('found damaged data, which the next start repairs', new Error(fault));
    else onDamage();
  }
}
