/** A member across its runs, as a deterministic function of its inputs. */
import { sendHeartbeats } from '#core/raft/replication.ts';
import { NONE, type ConfChange, type LogPosition, type Message } from '#core/raft/types.ts';
import { DataLossCheck, type DataLossCheckDeps } from '#server/peers/data-loss-check.ts';
import type { PeerCondition, PeerMembers } from '#server/peers/peer-transport.ts';
import { repeatedCheck, type VoteFloorCheckDeps } from '#server/peers/vote-floor-check.ts';
import { bootstrapDisk, EMPTY_DISK, logEndOf, withDiscardedLog, withoutWal, type Database, type Disk } from './disk.ts';
import { Process, type Host } from './process.ts';
import type { Scope } from './scopes.ts';

export type PlainInput =
  | 'timeout'
  | 'tick'
  | 'send-snapshot'
  | 'run-as-production'
  | 'stop'
  | 'propose'
  | 'publish'
  | 'write'
  | 'compact'
  | 'stall'
  | 'sync'
  | 'pause'
  | 'resume'
  | 'crash'
  | 'copy-disk'
  | 'roll-back'
  | 'damage'
  | 'discard-log'
  | 'conclude';

export type Input =
  | { readonly kind: PlainInput }
  | { readonly kind: 'receive'; readonly message: Message }
  | { readonly kind: 'beat' | 'transfer'; readonly peer: bigint }
  | { readonly kind: 'read'; readonly committed: number }
  | { readonly kind: 'change'; readonly change: ConfChange }
  | { readonly kind: 'adopt'; readonly database: Database }
  | { readonly kind: 'start-empty' | 'lose-wal'; readonly response: PeerMembers }
  | { readonly kind: 'query'; readonly peer: bigint; readonly response: PeerMembers };

/** What actions and invariants may know of a machine. */
export interface View {
  readonly id: bigint;
  readonly phase: 'off' | 'checking' | 'running';
  readonly isChecking: boolean;
  readonly isLeader: boolean;
  readonly term: number;
  readonly durableTerm: number;
  readonly log: readonly string[];
  readonly firstIndex: number;
  readonly committed: number;
  readonly database: Database;
  readonly hasLostLog: boolean;
  /** It has lost its log, and counts in no quorum. */
  readonly isPassive: boolean;
  readonly rejoinText: string | undefined;
  readonly voteFloor: LogPosition | undefined;
  /** The end of the log that it has given up. */
  readonly discardedEnd: LogPosition | undefined;
  /** Exact only in a single run. */
  readonly reads: number;
  readonly hasMarker: boolean;
  readonly isDamaged: boolean;
  /** It joined the cluster, and has voted since. */
  readonly isJoinerThatVoted: boolean;
  /** Its response to GET /members. */
  readonly response: PeerMembers;
}

export class Machine implements Host {
  readonly id: bigint;
  readonly scope: Scope;
  readonly sent: Message[] = [];
  disk = EMPTY_DISK;
  nonces = 0;
  isProduction: boolean;
  copy: Disk | undefined;
  process: Process | undefined;
  /** The data-loss check of a start or of a vote floor, and the responses of its current poll. */
  checking: { readonly check: DataLossCheck; responses: [bigint, PeerMembers][] } | undefined;
  isJoinerThatVoted = false;

  constructor(id: bigint, scope: Scope) {
    this.id = id;
    this.scope = scope;
    this.isProduction = scope.isProduction === true;
    if (this.#isInitial(id)) this.#boot(bootstrapDisk(scope));
  }

  /** Returns the messages that the input causes. */
  take(input: Input): Message[] {
    this.isProduction ||= input.kind === 'run-as-production';
    if (input.kind === 'stop') this.process = this.checking = undefined;
    else if (input.kind === 'start-empty') this.#startEmpty(input.response);
    else if (input.kind === 'query' || input.kind === 'conclude') this.#check(input);
    else if (this.process !== undefined) this.#run(this.process, input);
    this.process?.settle();
    if (this.process !== undefined && this.process.raft.voteFloor === undefined) this.checking = undefined;
    this.isJoinerThatVoted ||= !this.#isInitial(this.id) && this.disk.hardState.vote !== NONE;
    const sent = this.sent.splice(0);
    return input.kind === 'beat' ? sent.filter(({ to }) => to === input.peer) : sent;
  }

  view(): View {
    const { id, process, disk, isJoinerThatVoted } = this;
    const database = process?.database ?? EMPTY_DISK.database;
    return {
      id,
      phase: process !== undefined ? 'running' : this.checking === undefined ? 'off' : 'checking',
      isChecking: this.checking !== undefined,
      isLeader: process?.raft.role === 'leader',
      term: process?.raft.term ?? 0,
      durableTerm: disk.hardState.term,
      log: process?.log ?? [],
      firstIndex: process?.raft.firstIndex ?? 1,
      committed: process?.raft.committed ?? 0,
      database,
      hasLostLog: process?.raft.hasLostLog === true,
      isPassive: process?.state.isPassive === true,
      rejoinText: process?.rejoinText,
      voteFloor: process?.raft.voteFloor,
      discardedEnd: disk.marker?.discardedEnd,
      reads: process?.reads ?? 0,
      hasMarker: disk.marker !== undefined,
      isDamaged: disk.isDamaged,
      isJoinerThatVoted,
      response: this.#response(database),
    };
  }

  #run(process: Process, input: Input): void {
    const { raft } = process;
    switch (input.kind) {
      case 'receive':
        return raft.step(input.message);
      case 'timeout':
        return process.timeOut();
      case 'tick':
        return process.tick();
      case 'send-snapshot':
        return process.sendSnapshots();
      case 'run-as-production':
        return process.runAsProduction();
      case 'beat':
        return sendHeartbeats(process.state);
      case 'transfer':
        return raft.transferLeader(input.peer);
      case 'propose':
        return void raft.propose([Buffer.from('put')]);
      case 'publish':
        return void raft.propose([Buffer.from(`publish ${this.id}`)]);
      case 'write':
        return process.write();
      case 'read':
        return void raft.readIndex(Uint8Array.of(input.committed));
      case 'change':
        return void raft.proposeConfChange(input.change);
      case 'compact':
        return process.compact();
      case 'adopt':
        return process.adopt(input.database);
      case 'stall':
        return void (process.isStalled = true);
      case 'sync':
        return process.writes.length > 0 ? process.sync() : undefined;
      case 'pause':
        return void (process.isPaused = true);
      case 'resume':
        return void (process.isStalled = process.isPaused = false);
      case 'crash':
        return this.#boot(this.disk);
      case 'copy-disk':
        return void (this.copy = this.disk);
      case 'roll-back':
        return this.#boot(this.copy ?? this.disk);
      case 'damage':
        return this.#boot({ ...this.disk, isDamaged: true });
      case 'discard-log':
        return this.#boot(withDiscardedLog(this.disk));
      case 'lose-wal':
        return this.#boot(withoutWal(this.disk));
      default:
        return;
    }
  }

  #startEmpty(joined: PeerMembers): void {
    if (this.#isInitial(this.id)) return this.#boot({ ...EMPTY_DISK, marker: { isCertain: true } });
    this.process = undefined;
    this.disk = EMPTY_DISK;
    // conclude() needs neither the calls nor the clock.
    this.checking = { check: new DataLossCheck({ memberId: this.id, joined } as DataLossCheckDeps), responses: [] };
  }

  #check(input: Input): void {
    if (this.checking === undefined) return;
    const { check, responses } = this.checking;
    if (input.kind === 'query' && !responses.some(([peer]) => peer === input.peer)) {
      responses.push([input.peer, input.response]);
      responses.sort(([a], [b]) => Number(a - b));
    }
    if (input.kind !== 'conclude') return;
    const finding = check.conclude(new Map(responses.splice(0)));
    // Only log messages and the choice of peers use these.
    check.responses = check.awaited = [];
    if (finding.kind === 'has-run') this.#boot({ ...EMPTY_DISK, marker: { isCertain: true } });
    if (finding.kind !== 'new') return;
    const { voteFloor } = finding;
    if (this.process === undefined) this.#boot({ ...EMPTY_DISK, marker: { isCertain: false, voteFloor } });
    else this.process.raft.lowerVoteFloor(voteFloor);
  }

  #boot(disk: Disk): void {
    this.disk = disk;
    const members = (): PeerMembers['members'] => this.#response(this.process?.database ?? disk.database).members;
    this.checking = { check: repeatedCheck(this.id, { clusterId: 1n, members } as VoteFloorCheckDeps), responses: [] };
    this.process = new Process(this);
    if (this.process.raft.voteFloor === undefined) this.checking = undefined;
    this.process.settle();
  }

  #response({ applied, confState: { voters, learners } }: Database): PeerMembers {
    const members = [...voters, ...learners].map((id) => {
      const hasServed = this.#isInitial(id) || applied.some((label) => label.endsWith(`:publish ${id}`));
      return { id, name: '', peerURLs: [], clientURLs: hasServed ? ['url'] : [], isLearner: learners.includes(id) };
    });
    const { index, term } = logEndOf(this.disk);
    const raft = this.process?.raft;
    const conditions: PeerCondition[] = raft?.isCatchingUp === true ? ['no-log'] : [];
    if (raft?.hasLostLog === true) conditions.push('rejoining');
    const leadership = raft && { term: raft.term, leader: raft.leader, appendedIndex: raft.lastIndex };
    const progress = { logTerm: term, lastIndex: index, appliedIndex: applied.length, conditions, leadership };
    return { clusterId: 1n, members, progress };
  }

  #isInitial(id: bigint): boolean {
    return id <= this.scope.voters + (this.scope.learners ?? 0);
  }
}
