/** A machine that runs the real member code on a simulated disk, database and clock. */
import { Database } from '#adapters/storage/database/database.ts';
import { isReadFailure } from '#core/base/read-failure.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { LocalMember } from '#member/wiring/local-member.ts';
import type { MemberDeps } from '#member/wiring/member-deps.ts';
import type { Platform } from '#member/bootstrap/member-state.ts';
import type { StoredBackend } from '#core/mvcc/backend.ts';
import type { Member } from '#core/membership/member.ts';
import { createEtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { MetricRegistry } from '#adapters/observability/metric-registry.ts';
import { ServiceRegistry } from '#adapters/rpc/service-registry.ts';
import { registerCluster } from '#adapters/rpc/services/cluster-service.ts';
import { registerKv } from '#adapters/rpc/services/kv-service.ts';
import { registerLease } from '#adapters/rpc/services/lease-service.ts';
import { registerMaintenance } from '#adapters/rpc/services/maintenance-service.ts';
import { registerWatch } from '#adapters/rpc/services/watch-service.ts';
import { MemoryPool } from '#server/callers/memory-pool.ts';
import { KvApi } from '#server/api/kv-api.ts';
import { AssertionError } from '#core/base/assert.ts';
import { SeededRandom } from '#core/base/random.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import type { Knobs } from '../plan.ts';
import { CHUNKED_RANGE_PATH, readInChunks } from './chunked-reads.ts';
import { MARK_OF_SOURCE, type Mark } from './marks.ts';
import { type PeersHost, SimPeers } from './sim-peers.ts';
import { Machine } from './machine.ts';
import { ProcessFiles } from './process-files.ts';
import type { SimBackup } from './sim-backup.ts';
import { SimClock } from './sim-clock.ts';
import { withSmallJournal } from '../../support/databases.ts';
import { DATABASE_PAGE_BYTES, JOURNAL_GENERATION_BYTES, SimDatabase } from './sim-database.ts';
import { SimReaders } from './sim-readers.ts';
import { SimStorageThread } from './sim-storage-thread.ts';
import { simImport, simVerifier } from './sim-verifier.ts';
import { isDamage } from '#core/base/damage.ts';
import { SimDisk } from './sim-disk.ts';
import type { Trace } from './trace.ts';
import { Violation } from './violation.ts';

/** The simulator never reads the metrics. They are shared because creating them costs more than a short run. */
const METRICS = createEtcdMetrics(new MetricRegistry());
/** A process that exited by itself is restarted after this delay. */
const SUPERVISOR_MS = 300;
/** As with the real command, the process exits within this time after a signal, even if something hangs. */
const STOP_DEADLINE_MS = 1400;
/** How long calls in flight may continue when the server stops. */
const STOP_GRACE_MS = 800;

/** How long the verification of an open database takes. */
const VERIFY_MS = 20;

/** Shorter than a real member's, so that many faults outlast it. */
const READ_RETRY_MS = 1000;

const DATABASE_DIR = '/data/member/snap';
/** Enough for a few KeyValues. */
const RANGE_CHUNK_BYTES = 200;

export interface NodeHost extends PeersHost {
  readonly trace: Trace;
  /** Added to the seeds that decide delays. */
  readonly scheduleOffset: number;
  /** Set in the runs whose members write a backup. */
  readonly backup?: SimBackup | undefined;
  /** The process has read its state from disk and done nothing else yet. */
  opened(process: SimProcess): void;
  closed(process: SimProcess): void;
  /** The member list as a serving member reports it. */
  reportedMembers(): readonly Member[];
  /** A machine without data is about to start. */
  joining(node: SimNode): void;
  /** The machine has an empty disk. */
  lostLog(node: SimNode): void;
  /** Just before the process applies it. */
  entry(process: SimProcess, entry: Entry): void;
  /** The process has installed a leader's snapshot, so it does not apply the entries up to that index. */
  snapshotInstalled(process: SimProcess, index: number): void;
  /** The process has started serving clients. */
  started(process: SimProcess): void;
  failed(violation: Violation): void;
}

export class SimNode {
  readonly name: string;
  readonly disk: SimDisk;
  readonly database: SimDatabase;
  readonly machine: Machine;
  readonly #host: NodeHost;
  readonly #knobs: Knobs;
  readonly #random: SeededRandom;
  readonly #hasReaders: boolean;
  #config: ServerConfig | undefined;
  #process: SimProcess | undefined;
  /** A second process that was started on the same data directory, and waits for its lock. */
  #second: SimProcess | undefined;
  /** The number of processes started so far. */
  #starts = 0;
  #cancelStart: (() => void) | undefined;
  /** Whether the member has ever served from its current disk. */
  #hasServed = false;
  /** The member lost its disk, so it starts as a joiner even if it was an initial member. */
  #wasEmptied = false;
  /** The member has lost data, and has not yet recovered it and resumed serving. */
  #isImpaired = false;
  /** How often its disk or database was lost or rolled back. */
  losses = 0;
  /** Its files were damaged at some time. Otherwise any report of damage is a false alarm. */
  wasDamaged = false;
  /** A repair has announced that it gives up log entries, and no process has opened the log since. */
  givesUpLog = false;
  /**
   * Set while it has a history of its own, which no client sees and no check follows. `recorded`: it has stopped because of the
   * conflict, and must refuse to start.
   */
  divergence: 'unnoticed' | 'recorded' | undefined;

  constructor(host: NodeHost, name: string, seed: number, knobs: Knobs) {
    const { scheduler, marks } = host;
    this.#host = host;
    this.name = name;
    this.#knobs = knobs;
    this.#random = new SeededRandom(seed + host.scheduleOffset);
    const diskRandom = new SeededRandom(seed + host.scheduleOffset + 1);
    const { lookCostMs, syncMs, commitMs, visibleAtOnce } = knobs;
    const machine = new Machine(scheduler, name, lookCostMs);
    this.machine = machine;
    this.disk = new SimDisk(scheduler, machine, diskRandom, marks, seed + 2, syncMs);
    const imageForm = new SeededRandom(seed + 3).below(3) === 0 ? 'of few members' : 'of most members';
    this.#hasReaders = new SeededRandom(seed + 4).below(2) === 0;
    const disk = { scheduler, machine, random: diskRandom, marks };
    this.database = new SimDatabase({ ...disk, commitMs, visibleAtOnce, imageForm });
  }

  /** The process, from its start to its death. */
  get process(): SimProcess | undefined {
    return this.#process;
  }

  /** The process, if it serves clients. */
  get serving(): SimProcess | undefined {
    const process = this.#process;
    return process?.alive === true && process.isServing && this.divergence === undefined ? process : undefined;
  }

  start(): void {
    if (this.#process !== undefined) return;
    this.#cancelStart?.();
    this.#cancelStart = undefined;
    const { scheduler, trace, roster } = this.#host;
    const isNew = !this.#hasServed && this.joins;
    if (isNew && roster.isRemoved(this.name)) return;
    // The --initial-cluster flags matter only until the member has a log.
    if (isNew || this.#config === undefined) {
      // The remaining members may not have applied the newest addition. An operator whose join was refused asks them
      // for the list.
      const reported = this.#starts % 2 === 0 ? [] : this.#host.reportedMembers();
      this.#config = roster.configOf(this.name, this.joins, reported);
    }
    const { damage } = this.#knobs;
    if (damage !== undefined)
      this.#config = {
        ...this.#config,
        readRetryMs: READ_RETRY_MS,
        scrub: { intervalMs: damage.scrubMs, bytesPerSecond: 1 },
      };
    if (isNew) this.#host.joining(this);
    this.#starts++;
    this.machine.reset();
    trace.line(scheduler.nowMs, `${this.name} starts (process ${this.#starts})`);
    const process = new SimProcess(
      this,
      this.#host,
      `${this.name}.${this.#starts}`,
      new SeededRandom(this.#random.uint32()),
    );
    this.#process = process;
    if (this.powerLossAtStart !== undefined) {
      const { files } = this.disk;
      files.faults.powerLossAtStep = files.steps + this.powerLossAtStart;
      this.powerLossAtStart = undefined;
    }
    void process.boot(this.#config, this.#platform(process)).then((started) => {
      if (started) this.#hasServed = true;
    });
  }

  /** The simulated ports of the process. */
  #platform(process: SimProcess): Platform {
    const { segmentBytes, fillAhead, logBytes, hasStorageThread, writeWindowBytes } = this.#knobs;
    const { mutation, scheduler, marks } = this.#host;
    const files = new ProcessFiles(this.disk.files, () => process.alive, this.disk.reads);
    const openBackend = (path: string): StoredBackend => {
      const file = this.database.open(files, path, () => process.alive);
      const backend = withSmallJournal(file, JOURNAL_GENERATION_BYTES, DATABASE_PAGE_BYTES);
      const mutated = mutation?.backend?.(backend);
      if (mutated === undefined) return backend;
      const { imageForm } = backend;
      const stored = { imageForm, image: () => backend.image(), replaceBy: backend.replaceBy.bind(backend) };
      return Object.assign(mutated, stored);
    };
    const later = (run: () => void): void => {
      this.#host.scheduler.at(this.machine.nowMs + VERIFY_MS, 'verified', () => process.alive && run(), this.machine);
    };
    const machine = { files, database: this.database, later };
    return {
      files: mutation?.files?.(files) ?? files,
      openBackend,
      verifier: simVerifier(machine),
      importDatabase: simImport(machine, openBackend),
      ...(this.#hasReaders && {
        openReaders: (backend) =>
          new SimReaders(backend, {
            files,
            scheduler: this.#host.scheduler,
            random: new SeededRandom(this.#starts),
            isAlive: () => process.alive,
          }),
      }),
      openStorageWorker: (backend) => {
        if (hasStorageThread !== true || !(backend instanceof Database)) return undefined;
        const random = new SeededRandom(this.#random.uint32());
        return new SimStorageThread(backend, { scheduler, marks, random, isAlive: () => process.alive });
      },
      writeWindowBytes,
      wal: { segmentBytes, fillAhead },
      logMemoryBytes: logBytes,
    };
  }

  /** Kills the process; with `powerLoss` the machine forgets what was not on disk. */
  crash(powerLoss: boolean, downMs: number): void {
    const process = this.#process;
    if (process === undefined) return;
    const { scheduler, trace, marks } = this.#host;
    trace.line(scheduler.nowMs, `${this.name} ${powerLoss ? 'loses power' : 'is killed'}, for ${downMs} ms`);
    if (!process.isServing) marks.hit(this.#hasServed ? 'crashWhileStarting' : 'crashOnFirstStart');
    this.#process = undefined;
    process.die();
    this.#second?.end();
    if (powerLoss) this.disk.files.crash();
    else this.disk.files.kill();
    this.database.crash(powerLoss);
    this.#startAfter(downMs);
  }

  /** Whether the member is configured to join an existing cluster instead of bootstrapping one. */
  get joins(): boolean {
    return this.#wasEmptied || !this.#host.roster.isInitialMember(this.name);
  }

  /** Whether the member still lacks data that it lost, so that another loss could be unrecoverable. */
  get isImpaired(): boolean {
    return this.#isImpaired;
  }

  loseDisk(downMs: number, asFounder = false): void {
    this.#isImpaired = true;
    this.losses++;
    // A member that joined later needs the current join flags, or it is refused.
    this.#wasEmptied = !asFounder || this.#config?.initialClusterState === 'existing';
    this.#hasServed = false;
    this.crash(false, downMs);
    this.disk.files.wipe();
    this.divergence = undefined;
    this.#host.lostLog(this);
  }

  /** `restore` replaces the disk with an older copy. */
  rollBack(downMs: number, restore: () => void): void {
    this.#isImpaired = true;
    this.losses++;
    this.crash(false, downMs);
    restore();
    this.#host.lostLog(this);
  }

  loseDatabase(downMs: number): void {
    this.wasDamaged = true;
    this.#isImpaired = true;
    this.losses++;
    this.crash(false, downMs);
    const { files } = this.disk;
    // Injected disk errors must hit the member, not the simulator's own removal of files.
    files.faults.sync = undefined;
    for (const name of files.list(DATABASE_DIR)) files.remove(`${DATABASE_DIR}/${name}`);
    files.syncDir(DATABASE_DIR);
  }

  /** Starts a second server on this machine's disk. It must not change anything. */
  startSecond(): void {
    const { scheduler, marks, trace } = this.#host;
    marks.hit('secondServer');
    trace.line(scheduler.nowMs, `another server is started beside ${this.name}`);
    const random = new SeededRandom(this.#random.uint32());
    this.#second?.end();
    this.#second = new SimProcess(this, this.#host, `${this.name}.second`, random);
    void this.#second.bootOnLockedDirectory(this.#config as ServerConfig, this.#platform(this.#second));
  }

  /** Stops the process permanently, because it is no longer a member. */
  retire(): void {
    const process = this.#process;
    if (process === undefined) return;
    this.#process = undefined;
    process.die();
    this.#second?.end();
    this.disk.files.kill();
    this.database.crash(false);
  }

  /** Ends the process as a signal does. */
  stop(downMs: number): void {
    const process = this.serving;
    if (process === undefined || process.isStopping) return;
    const { scheduler, trace } = this.#host;
    trace.line(scheduler.nowMs, `${this.name} receives a stop signal`);
    void process.stop().then(() => {
      if (this.#process === process) this.crash(false, downMs);
    });
  }

  /** Call after each event, to detect a power loss or an exit of the process. */
  afterEvent(): void {
    const process = this.#process;
    if (process === undefined) return;
    if (this.#isImpaired && this.serving?.member?.raft.isCatchingUp === false) {
      this.#isImpaired = false;
      this.#host.marks.hit('logRejoined');
    }
    if (this.disk.files.powerLost) {
      this.#host.marks.hit('powerLossInWrite');
      this.crash(true, this.powerLossDownMs);
    } else if (process.hasLeft) this.retire();
    else if (process.hasExited && process.lacksData) this.loseDisk(SUPERVISOR_MS);
    else if (process.hasExited) this.crash(false, SUPERVISOR_MS);
  }

  get ignoresNotes(): boolean {
    return this.#knobs.damage?.ignoresNotes === true;
  }

  get mayDiffer(): boolean {
    return this.#knobs.strayLeases !== undefined;
  }

  get smallLimits(): Pick<MemberDeps, 'largeWrites' | 'missedIndexBytesMax'> {
    return { largeWrites: this.#knobs.largeWrites, missedIndexBytesMax: this.#knobs.missedEventBytes ?? 0 };
  }

  /** The next process loses power at this disk operation. */
  powerLossAtStart: number | undefined;

  /** How long the machine is off after a power loss in the middle of a write. */
  powerLossDownMs = SUPERVISOR_MS;

  #startAfter(downMs: number): void {
    this.#cancelStart?.();
    this.#cancelStart = this.#host.scheduler.after(downMs, `${this.name} start`, () => this.start());
  }
}

export class SimProcess {
  readonly node: SimNode;
  readonly name: string;
  readonly services = new ServiceRegistry();
  readonly #host: NodeHost;
  readonly #onDeath = new Set<() => void>();
  #member: LocalMember | undefined;
  #dead = false;
  #diedMs = Infinity;
  #exited = false;
  #left = false;
  #callsUnderWay = 0;
  readonly peers: SimPeers;
  /** Unlike the member's clock, this one never has a planted bug. */
  readonly clock: SimClock;
  /** Whether the disk or the database failed while this process ran. */
  hadFault = false;
  isServing = false;
  isStopping = false;
  /** The memory of the member's reads. */
  pool: MemoryPool | undefined;
  /** The process exited because its WAL cannot replace its lost database. */
  lacksData = false;

  constructor(node: SimNode, host: NodeHost, name: string, random: SeededRandom) {
    this.node = node;
    this.#host = host;
    this.name = name;
    this.hadFault = node.disk.faulty;
    this.clock = new SimClock(host.scheduler, random, node.machine, name, () => this.alive);
    this.peers = new SimPeers(host, this, random, (nowMs) => this.clock.monotonicOf(nowMs));
  }

  /** Nothing that the process does after its death has any effect. */
  get alive(): boolean {
    return !this.#dead && !this.#exited && !this.node.disk.files.powerLost;
  }

  /** Whether the process exited by itself. */
  get hasExited(): boolean {
    return this.#exited;
  }

  /** Whether the process exited because it was removed from the cluster. */
  get hasLeft(): boolean {
    return this.#left;
  }

  /** A learner serves only a few RPCs. */
  get isLearner(): boolean {
    const member = this.#member;
    return member?.state.cluster.member(member.state.memberId)?.isLearner === true;
  }

  /** undefined until the member is opened. */
  get member(): LocalMember | undefined {
    return this.#member;
  }

  /**
   * Starts on a directory that another process has locked. It must wait for as long as that process lives, and change
   * nothing.
   */
  async bootOnLockedDirectory(config: ServerConfig, platform: Platform): Promise<void> {
    const outcome = await LocalMember.open(this.#memberDeps(config, platform)).then(
      () => 'opened the data',
      (error: unknown) =>
        this.#isOfStoredData(error) ? undefined : `ended: ${error instanceof Error ? error.message : String(error)}`,
    );
    if (this.alive && !this.hadFault && outcome !== undefined)
      this.fail(new Violation('two servers on one directory', `${this.name} ${outcome}`));
  }

  /** Marks the process as dead. */
  end(): void {
    this.#dead = true;
  }

  /** Resolves to true once the member serves clients. */
  async boot(config: ServerConfig, platform: Platform): Promise<boolean> {
    try {
      const member = await LocalMember.open(this.#memberDeps(config, platform));
      if (!this.alive) return false;
      this.#member = member;
      const { finishedCompactRev, compactRev } = member.state.store;
      if (finishedCompactRev < compactRev) this.#host.marks.hit('compactionResumed');
      this.#host.mutation?.member?.(member);
      if (this.node.givesUpLog) this.#host.lostLog(this.node);
      this.node.givesUpLog = false;
      this.#host.opened(this);
      this.#register(member);
      await member.start();
      if (!this.alive) return false;
      this.isServing = true;
      this.#host.mutation?.serving?.(member);
      this.#host.started(this);
      return true;
    } catch (error) {
      if (!this.alive) return false;
      this.#fatal('failed to start', error);
      return false;
    }
  }

  /** Handles an uncaught exception of the process. */
  crashed(error: unknown): void {
    if (this.mayFailWith(error)) this.#fatal('uncaught exception', error);
    else this.fail(new Violation('exception', error instanceof Error ? (error.stack ?? error.message) : String(error)));
  }

  /**
   * A long step is computed at once, but its messages leave at its end, and only if the process is still alive then.
   */
  hasLivedUntil(timeMs: number): boolean {
    return timeMs <= this.#diedMs;
  }

  die(): void {
    this.#diedMs = this.#host.scheduler.nowMs;
    if (this.#member?.server.applyLoop.isWithinEntry === true) this.#host.marks.hit('endedWithinWrite');
    const raft = this.#member?.raft;
    if (raft !== undefined && raft.appliedIndex > raft.durableIndex) this.#host.marks.hit('endedBetweenApplyAndSync');
    this.#dead = true;
    this.#host.closed(this);
    for (const callback of this.#onDeath) callback();
    this.#onDeath.clear();
  }

  /** The returned promise never settles if this process dies first. */
  unlessDead<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const lose = (): void => reject(new Error(`${this.name} died`));
      const forget = this.onDeath(lose);
      // A power loss is noticed only after the event, so the process may have continued until then.
      work.then((value) => (this.alive ? resolve(value) : lose()), reject).finally(forget);
    });
  }

  /** The returned function unregisters the callback. */
  onDeath(callback: () => void): () => void {
    this.#onDeath.add(callback);
    return () => void this.#onDeath.delete(callback);
  }

  /** Whether a handler's error is expected, because the disk failed or the process is dead. */
  mayFailWith(error: unknown): boolean {
    return !this.alive || (this.hadFault && !(error instanceof AssertionError)) || this.#isOfStoredData(error);
  }

  /** Whether injected damage or read errors explain the error. A refusal to start only quotes the failed read. */
  #isOfStoredData(error: unknown): boolean {
    const isUnreadable = isReadFailure(error) || String(error).includes('Check the disk and the permissions');
    return (this.node.wasDamaged && isDamage(error)) || (this.node.disk.reads.hasBegun && isUnreadable);
  }

  fail(violation: Violation): void {
    this.#host.failed(violation);
  }

  busy(by: number): void {
    this.#callsUnderWay += by;
  }

  /**
   * As the real command does: transfers leadership, finishes the calls in flight, and exits by the deadline in any
   * case.
   */
  async stop(): Promise<void> {
    this.isStopping = true;
    const { scheduler } = this.#host;
    const stopped = this.#stopInOrder().catch((error: unknown) => this.#fatal('failed to stop', error));
    await Promise.race([stopped, scheduler.sleep(STOP_DEADLINE_MS, 'stop')]);
    this.isServing = false;
  }

  async #stopInOrder(): Promise<void> {
    const { scheduler } = this.#host;
    const member = this.#member as LocalMember;
    await member.handOver();
    this.isServing = false;
    const graceMs = scheduler.nowMs + STOP_GRACE_MS;
    while (this.#callsUnderWay > 0 && scheduler.nowMs < graceMs) await scheduler.sleep(10, 'stop');
    if (this.alive) await member.stop();
  }

  /** Handles an error on which the real process exits. It is a violation unless an injected fault explains it. */
  #fatal(what: string, error: unknown): void {
    if (!this.alive) return;
    const { scheduler, trace } = this.#host;
    const text = error instanceof Error ? error.message : String(error);
    trace.line(scheduler.nowMs, `${this.name} ends itself: ${what}: ${text}`);
    this.#exited = true;
    this.isServing = false;
    if (this.node.divergence !== undefined && text.includes('conflicts with another member')) {
      // A supervisor restarts it first. Its operator acts on the refusal.
      this.lacksData = this.#member === undefined;
      if (this.lacksData) this.#host.marks.hit('divergedRefused');
      else if (!this.hadFault) this.node.divergence = 'recorded';
      return;
    }
    // The operator follows the error message: empties the directory and starts the member again.
    this.lacksData =
      this.node.isImpaired && /^the database in \/data is gone, |has already been bootstrapped/.test(text);
    if (this.hadFault || this.lacksData || this.#mayFailToJoin(text) || this.#isOfStoredData(error)) return;
    const details = error instanceof Error ? error.stack : text;
    this.fail(new Violation('fatal', `${this.name} exited without an injected fault: ${what}: ${details}`));
  }

  /** A join needs peers that respond, and flags that match their member list. The operator retries otherwise. */
  #mayFailToJoin(error: string): boolean {
    if (this.#member !== undefined || !this.node.joins) return false;
    this.#host.marks.hit('joinRepeated');
    // The removal of its only peer was committed after it lost its disk. The scenario decides whether it may wait.
    if (this.node.isImpaired && error.endsWith('names no other member')) return true;
    return /^cannot fetch cluster info|^error validating peerURLs/.test(error);
  }

  /** As the real command does: stops gracefully if the member is serving, and then starts it again. */
  #restart(): void {
    const { scheduler } = this.#host;
    const stop = (): void => {
      if (this.node.process !== this) return;
      if (this.isServing) this.node.stop(1);
      else this.node.crash(false, 1);
    };
    scheduler.after(0, `${this.name} restarts`, stop);
  }

  #leave(): void {
    if (!this.alive) return;
    const { scheduler, trace, roster, marks } = this.#host;
    trace.line(scheduler.nowMs, `${this.name} ends: it was removed from the cluster`);
    this.#left = this.#exited = true;
    this.isServing = false;
    marks.hit('removedLeft');
    if (!roster.isRemoved(this.node.name)) this.fail(new Violation('left', `${this.name} left, and was not removed`));
  }

  #memberDeps(config: ServerConfig, platform: Platform): MemberDeps {
    const { mutation } = this.#host;
    return {
      config,
      platform,
      network: this.peers,
      onRemoved: () => this.#leave(),
      onDamage: () => this.#restart(),
      clock: mutation?.clock?.(this.clock) ?? this.clock,
      logger: this.#logger(),
      metrics: METRICS,
      onFatal: (what, error) => this.#fatal(what, error),
      ...this.node.smallLimits,
      rangeChunkBytes: RANGE_CHUNK_BYTES,
      announcerMode: this.#host.announcerModeOf(this.node),
      backup: this.#host.backup?.writerFor(this),
      onEntry: (entry) => {
        if (this.alive) this.#host.entry(this, entry);
      },
      onSnapshotInstalled: (index) => {
        if (this.alive) this.#host.snapshotInstalled(this, index);
      },
    };
  }

  #register(member: LocalMember): void {
    const { server, core, hub, maintenance, compactor } = member;
    this.pool = new MemoryPool(server.clock);
    registerKv(this.services, server, new KvApi(server, compactor, this.pool));
    registerWatch(this.services, server, hub);
    registerLease(this.services, core, member.leaseApi);
    registerCluster(this.services, member.clusterApi);
    this.services.unary(CHUNKED_RANGE_PATH, (ctx, bytes) => readInChunks(member, this.#host.marks, ctx, bytes));
    registerMaintenance(this.services, server, maintenance, member.snapshots);
  }

  #logger(): RootLogger {
    const log = (message: string, fields?: Record<string, unknown>): void => {
      if (!this.alive) return;
      const mark = MARK_OF_MESSAGE.get(message);
      if (mark !== undefined) this.#host.marks.hit(mark);
      if (message === 'repaired damaged data') this.#host.marks.hit(MARK_OF_SOURCE[String(fields?.['source'])] as Mark);
      const isInherited = message.startsWith('found an inherited difference');
      if (isInherited) this.#host.marks.hit('inheritedDifference');
      this.node.givesUpLog ||= GIVES_UP_LOG.test(message);
      if (
        (isInherited && !this.node.mayDiffer) ||
        message.startsWith('another member got different results') ||
        (message === 'found damaged data' && !this.node.wasDamaged)
      )
        this.fail(new Violation('false alarm', `${this.name} logs: ${message} ${show(fields ?? {})}`));
      const { scheduler, trace } = this.#host;
      trace.line(scheduler.nowMs, `${this.name} logs: ${message}`, fields && (() => show(fields)));
    };
    const logger: RootLogger = {
      level: 'debug',
      debug: log,
      info: log,
      warn: log,
      error: log,
      panic: log,
      fatal: log,
      child: () => logger,
    };
    return logger;
  }
}

const MARK_OF_MESSAGE: ReadonlyMap<string, Mark> = new Map([
  ['cut off a torn write at the end of the WAL', 'tornTail'],
  ['created a new WAL segment', 'segmentCut'],
  ['deleted a WAL file that is no longer needed', 'segmentReleased'],
  ['saved snapshot to disk', 'logMarked'],
  ['taking over a snapshot from the leader', 'snapshotTakenOver'],
  ['sending a member the log from the disk', 'fedFromDisk'],
  ['a second verification found no damage: check the disk and the memory', 'resumedWithOwnData'],
  ['waiting for enough healthy members to repair this one; its files are unchanged', 'repairAwaitsPeers'],
  ['handed the leadership over', 'handedOver'],
  ['cleared the alarm because space is available again', 'noSpaceCleared'],
]);

const GIVES_UP_LOG = /^the WAL has lost entries|giving up the log/;

function show(fields: Record<string, unknown>): string {
  return JSON.stringify(fields, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value));
}
