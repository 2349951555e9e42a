/** Wires the detection of damaged data to its repair, which takes place during the restart (bootstrap/repair). */
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { examineWal } from '#adapters/storage/wal/examine.ts';
import { runWithPauses } from '#core/ports/job.ts';
import { messageOf } from '#core/base/thrown.ts';
import { deleteDamagedDatabase, keepOpenDatabase, lacksSpaceForState } from '../bootstrap/repair/damaged-files.ts';
import { readsNewFile } from '../bootstrap/repair/examiner.ts';
import { isSetAsideExpendable, type PendingRepair } from '../bootstrap/repair/repair-record.ts';
import { hasOnlyWalDamage, rewriteWal } from '../bootstrap/repair/rewrite-wal.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Finding, Verification } from '#core/ports/verifier.ts';
import type { Agreement } from '#server/integrity/agreement.ts';
import { ApplyDigests } from '#server/integrity/apply-digests.ts';
import { DivergenceCheck } from '#server/integrity/divergence-check.ts';
import { sendNote, type ReceivedNote } from '#server/integrity/notes.ts';
import { Scrubber } from '#server/integrity/scrubber.ts';
import { askForSources, type PeerSources } from '#server/integrity/peer-sources.ts';
import { UnreadableWatch } from '#server/integrity/unreadable-watch.ts';
import { PEER_CONDITIONS, type PeerCondition } from '#server/peers/peer-transport.ts';
import type { MemberState } from '../bootstrap/member-state.ts';
import { makeAgreement } from './agreement.ts';
import { AwaitedState } from './awaited-state.ts';
import type { Consensus } from './consensus.ts';
import type { MemberDeps } from './member-deps.ts';
import type { Services } from './services.ts';

/** The first request for a state waits this long for the connections to the peers. */
const FIRST_TICK_MS = 200;

export interface IntegrityDeps {
  readonly deps: MemberDeps;
  readonly state: MemberState;
  readonly consensus: Consensus;
  readonly services: Services;
}

export class Integrity {
  readonly digests: ApplyDigests;
  readonly scrubber: Scrubber;
  readonly agreement: Agreement;
  readonly divergence: DivergenceCheck;
  readonly unreadable: UnreadableWatch;
  readonly #made: IntegrityDeps;
  readonly #logger: Logger;
  /** Set until a state for this member's log has been stored. */
  #request: AwaitedState | undefined;
  /** A restart has been requested. */
  #isDamaged = false;
  #isStopped = false;
  #cancelTick: (() => void) | undefined;

  constructor(made: IntegrityDeps) {
    const { deps, state, services } = made;
    const { config, clock } = deps;
    const logger = deps.logger.child('integrity');
    this.#made = made;
    this.#logger = logger;
    this.digests = new ApplyDigests(state, state.applied.index);
    this.scrubber = new Scrubber(config.scrub, {
      clock,
      logger,
      begin: (bytesPerSecond) => this.#beginVerification(bytesPerSecond),
      fileBytes: () => state.backend.sizeBytes(),
      spareBytes: () => services.volumes?.spareBytes ?? Infinity,
      onFinding: (finding) => this.#reportFinding(finding),
      onPassed: () => {
        this.unreadable.passed();
        state.runMark.verified();
      },
    });
    this.unreadable = new UnreadableWatch({
      clock,
      logger,
      retryMs: config.readRetryMs,
      scrub: () => this.scrubber.retry(),
      hasSource: (file) => this.#mayReplaceUnreadable(file),
      onLasting: (finding) => {
        if (!this.#isStopped) this.#report(finding);
      },
    });
    this.agreement = makeAgreement(state, services, made.consensus.logBarrier, this.digests.summaries, logger);
    this.divergence = new DivergenceCheck({
      ...services.server,
      logger,
      digests: this.digests,
      agreement: this.agreement,
      verify: () => this.scrubber.verifyNow(),
      onOutvoted: (fault, ids) => this.#report({ file: 'database', fault, majority: ids.map((id) => id.toString(16)) }),
    });
    this.#request = this.#makeRequest();
    state.backend.onDamage = ({ message }) => this.#report({ file: 'database', fault: message });
  }

  /** See PeerServiceDeps. */
  get wantedIndexMin(): number | undefined {
    return this.#request && this.#made.state.wantedIndexMin;
  }

  /** See MemberProgress. A scrub ends at its first failed read, so both files are in doubt then. */
  get conditions(): PeerCondition[] {
    const { raft } = this.#made.consensus;
    const isFailing = this.#isDamaged || this.unreadable.isUnreadable;
    const holds: Record<PeerCondition, boolean> = {
      'no-log': isFailing || raft.isRejoining,
      'no-database': isFailing || !raft.isTrusted,
      reconfiguring: raft.hasUnappliedChange,
    };
    return PEER_CONDITIONS.filter((condition) => holds[condition]);
  }

  start(): void {
    const { deps, state } = this.#made;
    if (this.#request !== undefined) this.#logger.warn('waiting for a healthy member to replace the damaged database');
    if (deps.platform.verifier !== undefined) this.scrubber.start(state.runMark.abnormalExits > 0);
    this.savePeers();
    this.#tickAfter(FIRST_TICK_MS);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#request?.end();
    this.#cancelTick?.();
    this.agreement.save();
    return this.scrubber.stop();
  }

  /** Whether an orderly stop would repair the WAL from memory. */
  get rewritesWal(): boolean {
    const { deps, state } = this.#made;
    return this.#isDamaged && deps.config.autoRepair && hasOnlyWalDamage(state.repairs);
  }

  /** Call once the WAL is closed, while the database is still open. */
  beforeClose(): void {
    if (!this.rewritesWal) return;
    try {
      rewriteWal(this.#made.state, this.#made.consensus.raft);
    } catch (error) {
      this.#logger.warn('cannot rewrite the damaged WAL: the next start repairs it', { error: messageOf(error) });
    }
  }

  /** `supply` sends this member's state to a peer, or returns false to refuse. */
  receive(note: ReceivedNote, supply: (to: bigint) => boolean): void {
    if (note.kind === 'state response') return this.#request?.receive(note);
    if (note.kind !== 'state request') return this.divergence.receive(note);
    const { server } = this.#made.services;
    const { raft, applyLoop } = this.#made.consensus;
    const isHealthy = !this.#isDamaged && raft.isTrusted && !this.divergence.isInDoubt && !server.disk.isStalled;
    const hasState = applyLoop.appliedIndex >= note.from && applyLoop.appliedTerm > BOOTSTRAP_TERM;
    const canSupply = isHealthy && hasState && server.cluster.member(note.sender) !== undefined;
    sendNote(server, note.sender, { kind: 'state response', isAffirmed: canSupply && supply(note.sender) });
  }

  /** Call before a snapshot is stored. */
  beforeSnapshot(): void {
    const { deps, state } = this.#made;
    const { directory, repairs } = state;
    if (!lacksSpaceForState(directory, deps.platform.volume?.(directory.databaseDir))) return;
    if (!isSetAsideExpendable(repairs))
      return this.#logger.warn('a snapshot may not fit beside damaged.mdb, which may hold data: move that file away');
    deleteDamagedDatabase(directory);
    this.#logger.warn('deleted the damaged database, because its replacement needs the space');
  }

  /** Call before a snapshot becomes durable. If this throws, the snapshot must not be used. */
  beforeSnapshotCommit(sender: bigint): void {
    const { state, consensus } = this.#made;
    if (this.agreement.differing.includes(sender) && consensus.applyLoop.appliedIndex > 0) {
      const fields = { 'peer-id': sender.toString(16), kept: keepOpenDatabase(state.directory) };
      this.#logger.warn('the snapshot is from a member with different data: keeping the database', fields);
    }
    this.agreement.beforeReplacement();
  }

  /** Call once a snapshot is durable. */
  snapshotStored(): void {
    this.#request?.end();
    this.#request = undefined;
  }

  /** Call once a snapshot has replaced the database. */
  snapshotInstalled(): void {
    this.agreement.replaced('snapshot');
    if (!this.#isDamaged) this.#made.state.repairs.completed('peer');
    this.savePeers();
  }

  /** Call after each flush. */
  savePeers(): void {
    const { knownPeers, memberId, clusterId, cluster } = this.#made.state;
    // A member that replays its log passes through member lists that are long outdated.
    if (this.#made.consensus.applyLoop.appliedIndex < this.#made.state.hardState.commit) return;
    try {
      knownPeers.save({ memberId, clusterId, members: cluster.members() });
    } catch (error) {
      this.#logger.debug('failed to save the member list', { error: messageOf(error) });
    }
  }

  #tickAfter(delayMs: number): void {
    const { clock, config } = this.#made.deps;
    this.#cancelTick = clock.after(delayMs, () => {
      this.#tickAfter(config.electionMs);
      if (this.#isDamaged) return;
      this.#request?.tick();
      this.unreadable.tick();
      this.divergence.tick();
      this.agreement.tick();
      this.#noteCatchUp();
    });
  }

  #noteCatchUp(): void {
    const { state, consensus, services } = this.#made;
    if (consensus.raft.isRejoining || services.server.disk.isStalled) return;
    try {
      state.repairs.caughtUp();
    } catch (error) {
      this.#logger.debug('failed to record the end of the repair', { error: messageOf(error) });
    }
  }

  #beginVerification(bytesPerSecond: number | undefined): Verification | undefined {
    const { deps, state, services } = this.#made;
    const { verifier, wal: walSettings } = deps.platform;
    // Opening a file on a stalled disk would block this thread.
    if (this.#isDamaged || services.server.disk.isStalled) return undefined;
    const wal = { dir: deps.config.walDir, segmentBytes: walSettings?.segmentBytes };
    return verifier?.begin(state.backend, bytesPerSecond === undefined ? {} : { bytesPerSecond, wal });
  }

  #makeRequest(): AwaitedState | undefined {
    const { deps, state, consensus, services } = this.#made;
    if (state.wantedIndexMin === undefined) return undefined;
    return new AwaitedState({
      server: services.server,
      raft: consensus.raft,
      state,
      indexMin: state.wantedIndexMin,
      differing: this.agreement.differing,
      verifier: deps.platform.verifier,
      logger: this.#logger,
      askPeers: () => this.#askPeers(),
      restart: (reason, record) => this.#restart(reason, record),
    });
  }

  /** A cluster member restarts only if its start can repair the file. Otherwise it would be missing from the quorum. */
  async #mayReplaceUnreadable(file: Finding['file']): Promise<boolean> {
    const { deps, state, services } = this.#made;
    const { node, disk } = services.server;
    if (node.isSoleVoter) return true;
    if (disk.isStalled || !readsNewFile(state.directory, file)) return false;
    const sources = await this.#askPeers();
    if (sources.log || file === 'wal' || !sources.state) return sources.log;
    // The quorum needs this member's vote, and the scrub has ended before the WAL.
    const { files: fs, walDir: dir } = state.directory;
    const pause = (): Promise<void> => new Promise((resolve) => deps.clock.soon(resolve));
    const wal = await runWithPauses(examineWal({ fs, dir }, false), 1, pause).catch(() => undefined);
    return wal?.isUnreadable === false;
  }

  #askPeers(): Promise<PeerSources> {
    const { state, consensus } = this.#made;
    const { memberId, clusterId, cluster, contacts } = state;
    const members = [...cluster.members(), ...contacts];
    return askForSources(consensus.calls, { memberId, clusterId, members, indexMin: 0, mayRecover: true });
  }

  /** An outdated index block may have caused the differing results. The revisions are then wrong, although they verify. */
  #reportFinding(finding: Finding): void {
    if (finding.isUnreadable === true) return void this.unreadable.failed(finding);
    const { cluster, memberId } = this.#made.state;
    const hasDiverged = finding.areRevisionsSound === true && this.divergence.isInDoubt;
    const others = cluster.members().filter(({ id }) => id !== memberId && !this.agreement.differing.includes(id));
    this.#report({ ...finding, ...(hasDiverged && { majority: others.map(({ id }) => id.toString(16)) }) });
  }

  #report(damage: PendingRepair): void {
    const peersDiffer = this.agreement.differing.length > 0;
    this.#restart(damage.fault, () => this.#made.state.repairs.detected({ ...damage, peersDiffer }));
  }

  /** Without the record, a restart could meet the same damage again and again. */
  #restart(fault: string, record?: () => void): void {
    if (this.#isDamaged) return;
    const { deps, consensus } = this.#made;
    this.#isDamaged = true;
    consensus.raft.neverLead();
    try {
      record?.();
    } catch (error) {
      return deps.onFatal('found damaged data, and cannot record that', new Error(`${fault}; ${messageOf(error)}`));
    }
    if (deps.onDamage === undefined) deps.onFatal('found damaged data, which the next start repairs', new Error(fault));
    else deps.onDamage();
  }
}
