/**
 * Applies committed log entries, in log order, to the store, the leases, the alarms and the membership. Deterministic:
 * members that apply the same entries reach the same state, whatever their clocks say.
 */
import { must } from '../base/assert.ts';
import { EMPTY, compareBytes } from '../base/bytes.ts';
import { EtcdError, etcdError } from '../base/etcd-error.ts';
import { AlarmAction, AlarmType, type AlarmRequest, type AlarmResponseInit } from '../gen/rpc.ts';
import type {
  CompactionRequest,
  CompactionResponseInit,
  DeleteRangeResponseInit,
  LeaseGrantRequest,
  LeaseGrantResponseInit,
  LeaseRevokeRequest,
  LeaseRevokeResponseInit,
  PutResponseInit,
  RangeResponseInit,
  TxnResponseInit,
} from '../gen/rpc.ts';
import { NO_DOWNGRADE } from '../membership/versions.ts';
import type { Lessor } from '../lease/lessor.ts';
import type { Cluster } from '../membership/cluster.ts';
import type { MvccEvent } from '../mvcc/event.ts';
import { REVISION_BYTES_MAX } from '../mvcc/history.ts';
import type { StagedTxn } from '../mvcc/staged-txn.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { WriteTxn } from '../mvcc/write-txn.ts';
import type { AuthChange } from '../ports/auth-change.ts';
import { type Job, type Work, WorkJob } from '../ports/job.ts';
import type { Alarms } from './alarms.ts';
import { authChangeOf } from './auth-change.ts';
import {
  applyAuth,
  authInfoOf,
  type AuthCommand,
  type AuthDeps,
  type AuthResponses,
  type EntryOrigin,
} from './auth-command.ts';
import { authorize } from './authorize.ts';
import type { Command } from './command.ts';
import { applyDeleteRange, applyPut, applyTxn } from './kv.ts';
import type { SegmentedResponse } from './segmented-response.ts';
import { LEASE_COST_BYTES, isCompactionMark, putCost, txnCost } from './quota-cost.ts';
import { ANY_RESPONSE, ResponseBudget, ResponseDropped, type ResponseMemory } from './response-memory.ts';
import { deleteRangeWork, revokeWork, txnWork } from './staged-kv.ts';
import { LARGE_WRITE_KEYS, isLargeWrite } from './write-size.ts';

export interface ApplierDeps {
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  readonly cluster: Cluster;
  readonly auth: AuthDeps;
  /**
   * Whether the quota lets the database grow by `costBytes`. Members may disagree, so the entry is applied either way.
   */
  readonly hasRoom: (costBytes: number) => boolean;
  /** All events of one revision, in order, once per revision. */
  readonly onEvents: (revision: number, events: readonly MvccEvent[]) => void;
  /** Replaces onEvents for a revision with so many events or bytes that watchers must read it from history. */
  readonly onLargeRevision: (revision: number, first: Uint8Array, last: Uint8Array) => void;
  /** Whether watchers still need history that a compaction would remove. If so, the compaction waits. Default: never. */
  readonly isHistoryOwed?: (() => boolean) | undefined;
  /** Writes that touch more keys are applied in slices. Default: LARGE_WRITE_KEYS. */
  readonly largeWriteKeys?: number | undefined;
  readonly onCompaction: (revision: number) => void;
  readonly onAlarmsChanged: () => void;
  /** The entry at `index` has changed users, roles or authentication. `by` is its user. */
  readonly onAuthChanged?: ((change: AuthChange, by: string, index: number) => void) | undefined;
  /** The cluster version or the downgrade target was set. */
  readonly onVersionChanged: () => void;
}

/** The response type of each kind of command. Its header holds only the revision. */
export interface Responses extends AuthResponses {
  range: RangeResponseInit;
  put: PutResponseInit;
  deleteRange: DeleteRangeResponseInit | SegmentedResponse;
  txn: TxnResponseInit | SegmentedResponse;
  compaction: CompactionResponseInit;
  leaseGrant: LeaseGrantResponseInit;
  leaseRevoke: LeaseRevokeResponseInit;
  alarm: AlarmResponseInit;
}

export type AnyResponse = Responses[keyof Responses];

export interface ApplyResult {
  /** undefined for commands without a response. */
  readonly response: AnyResponse | undefined;
  readonly error: EtcdError | undefined;
  /**
   * The write was applied, but the quota is exhausted. The caller raises the NOSPACE alarm, then responds with `error`.
   */
  readonly raisesNoSpace: boolean;
}

/** An entry that takes several slices. */
export interface EntryJob extends Job<ApplyResult> {
  /** Whether the job cannot proceed for now. The code that unblocks it must resume the apply loop. */
  readonly isBlocked?: () => boolean;
}

export class Applier {
  readonly #deps: ApplierDeps;
  readonly #leaseExists: (id: bigint) => boolean;

  constructor(deps: ApplierDeps) {
    this.#deps = deps;
    this.#leaseExists = (id) => deps.lessor.has(id);
  }

  /**
   * Applies the command of the entry at `index`. `nowMs` is this member's monotonic clock, used only for the expiry of
   * leases and tokens. Throws only on a bug.
   *
   * A large write, or a compaction that has to wait, is returned as a job. No other entry may be applied until the job
   * ends. Its last step makes the whole write visible, so the caller must mark the entry as applied in the same
   * synchronous step. A job that is closed earlier changes nothing. If `memory` refuses its response, it applies all
   * the same, and the result is ResponseDropped.
   */
  apply(
    command: Command,
    nowMs: number,
    index: number,
    origin: EntryOrigin | undefined,
    memory: ResponseMemory = ANY_RESPONSE,
  ): ApplyResult | EntryJob {
    try {
      this.#refuseUnderAlarm(command);
      const { store } = this.#deps.auth;
      if (store.enabled) authorize(store, this.#deps.store, authInfoOf(origin), command);
      const hasRoom = this.#hasRoomFor(command);
      const work = this.#largeWork(command);
      if (work !== undefined) return new WorkJob(this.#runLarge(work, hasRoom, new ResponseBudget(memory)));
      if (command.kind === 'compaction' && this.#deps.isHistoryOwed?.() === true) return this.#delayed(command.request);
      return this.#resultOf(this.#run(command, nowMs, index, origin), hasRoom);
    } catch (error) {
      return refusalOf(error);
    }
  }

  #resultOf(response: AnyResponse | undefined, hasRoom: boolean): ApplyResult {
    if (hasRoom) return { response, error: undefined, raisesNoSpace: false };
    return { response, error: etcdError('NoSpace'), raisesNoSpace: !this.#deps.alarms.isActive(AlarmType.NOSPACE) };
  }

  /** undefined if the command is small enough to apply in one step. */
  #largeWork(command: Command): LargeWork | undefined {
    const { store, lessor } = this.#deps;
    if (!isLargeWrite(store, command, this.#deps.largeWriteKeys ?? LARGE_WRITE_KEYS)) return undefined;
    switch (command.kind) {
      case 'deleteRange':
        return { run: (txn, budget) => deleteRangeWork(txn, command.request, budget) };
      case 'txn':
        return { run: (txn, budget) => txnWork(store, txn, this.#leaseExists, command.request, budget) };
      case 'leaseRevoke': {
        const { ID } = command.request;
        if (!lessor.has(ID)) throw etcdError('LeaseNotFound');
        return { run: (txn) => revokeWork(txn, ID), onPublish: () => lessor.end(ID) };
      }
      default:
        return undefined;
    }
  }

  #delayed(request: CompactionRequest): EntryJob {
    const compact = (): ApplyResult => {
      try {
        return this.#resultOf(this.#compact(request), true);
      } catch (error) {
        return refusalOf(error);
      }
    };
    let result: ApplyResult | undefined;
    return {
      isBlocked: () => this.#deps.isHistoryOwed?.() === true,
      step: () => {
        result ??= compact();
        return true;
      },
      result: () => must(result, 'result of a compaction that waits'),
      close: () => {},
    };
  }

  *#runLarge({ run, onPublish }: LargeWork, hasRoom: boolean, budget: ResponseBudget): Work<ApplyResult> {
    const txn = this.#deps.store.beginStaged();
    let isPublished = false;
    try {
      const segments = yield* run(txn, budget);
      yield* txn.finish();
      // No yield from here on: readers must see the following changes atomically.
      isPublished = true;
      txn.publish();
      onPublish?.();
      const { revision, span } = txn;
      if (span !== undefined) this.#deps.onLargeRevision(revision, span.first, span.last);
      if (budget.isKept) return this.#resultOf({ header: { revision }, segments }, hasRoom);
      return hasRoom ? refusalOf(new ResponseDropped(revision)) : this.#resultOf(undefined, hasRoom);
    } catch (error) {
      return refusalOf(error);
    } finally {
      if (!isPublished) txn.giveUp();
    }
  }

  #refuseUnderAlarm(command: Command): void {
    const { alarms } = this.#deps;
    if (alarms.isActive(AlarmType.CORRUPT) && isRefusedWhenCorrupt(command)) throw etcdError('Corrupt');
    if (alarms.isActive(AlarmType.NOSPACE) && costOf(command) > 0) throw etcdError('NoSpace');
  }

  #hasRoomFor(command: Command): boolean {
    const cost = costOf(command);
    if (cost === 0 || this.#deps.hasRoom(cost)) return true;
    return command.kind === 'txn' && isCompactionMark(command.request);
  }

  #run(command: Command, nowMs: number, index: number, origin: EntryOrigin | undefined): AnyResponse | undefined {
    const { store, cluster } = this.#deps;
    switch (command.kind) {
      case 'put':
        return this.#write((txn) => applyPut(txn, this.#leaseExists, command.request));
      case 'deleteRange':
        return this.#write((txn) => applyDeleteRange(txn, command.request));
      case 'txn':
        return this.#write((txn) => applyTxn(store, txn, this.#leaseExists, command.request));
      case 'range': {
        const { kvs, count, more } = store.range(command.request);
        return { header: { revision: store.currentRev }, kvs, count, more };
      }
      case 'compaction':
        return this.#compact(command.request);
      case 'leaseGrant':
        return this.#grant(command.request, nowMs, authInfoOf(origin).username);
      case 'leaseRevoke':
        return this.#revoke(command.request);
      case 'leaseCheckpoint':
        for (const { ID, remainingTTL } of command.request.checkpoints) {
          // It may have been revoked since.
          if (this.#deps.lessor.has(ID)) this.#deps.lessor.checkpoint(ID, remainingTTL);
        }
        return undefined;
      case 'alarm':
        return this.#alarm(command.request);
      case 'clusterVersionSet':
        cluster.setVersion(command.request.ver);
        this.#deps.onVersionChanged();
        return undefined;
      case 'memberAttrSet': {
        const { memberID, memberAttributes } = command.request;
        cluster.updateAttributes(memberID, memberAttributes?.name ?? '', memberAttributes?.clientUrls ?? []);
        return undefined;
      }
      case 'downgradeInfoSet': {
        const { enabled, ver } = command.request;
        cluster.setDowngrade(enabled ? { isEnabled: true, targetVersion: ver } : NO_DOWNGRADE);
        this.#deps.onVersionChanged();
        return undefined;
      }
      case 'none':
        return undefined;
      default:
        return this.#auth(command, nowMs, index, origin?.username ?? '');
    }
  }

  #auth(command: AuthCommand, nowMs: number, index: number, by: string): AnyResponse {
    const { auth, store, onAuthChanged } = this.#deps;
    const { version } = auth.store;
    const response = applyAuth(auth, command, { revision: store.currentRev }, index, nowMs);
    const change = auth.store.version === version ? undefined : authChangeOf(command);
    if (change !== undefined) onAuthChanged?.(change, by, index);
    return response;
  }

  /** Runs `work` in a write txn. There is no rollback, so `work` may throw only before its first write. */
  #write<T>(work: (txn: WriteTxn) => T): T {
    const txn = this.#deps.store.begin();
    try {
      return work(txn);
    } finally {
      const events = txn.end();
      if (events.length > 1 && txn.changedBytes > REVISION_BYTES_MAX) this.#announceLarge(txn.revision, events);
      else if (events.length > 0) this.#deps.onEvents(txn.revision, events);
    }
  }

  /** A few hundred deleted keys are a small write, but their values may not fit into the memory of a prev_kv watcher. */
  #announceLarge(revision: number, events: readonly MvccEvent[]): void {
    const keys = events.map(({ key }) => key).sort(compareBytes);
    this.#deps.onLargeRevision(revision, must(keys[0], 'first key'), must(keys.at(-1), 'last key'));
  }

  #compact(request: CompactionRequest): CompactionResponseInit {
    this.#deps.store.compact(request.revision);
    this.#deps.onCompaction(request.revision);
    return { header: { revision: this.#deps.store.currentRev } };
  }

  #grant(request: LeaseGrantRequest, nowMs: number, username: string): LeaseGrantResponseInit {
    const TTL = this.#deps.lessor.grant(request.ID, request.TTL, nowMs, username);
    return { header: { revision: this.#deps.store.currentRev }, ID: request.ID, TTL };
  }

  /** Deletes the attached keys in one revision, in key order. */
  #revoke(request: LeaseRevokeRequest): LeaseRevokeResponseInit {
    const { store, lessor } = this.#deps;
    const keys = lessor.revoke(request.ID);
    this.#write((txn) => {
      for (const key of keys) txn.deleteRange(key, EMPTY);
    });
    return { header: { revision: store.currentRev } };
  }

  #alarm(request: AlarmRequest): AlarmResponseInit {
    const { alarms, store } = this.#deps;
    const header = { revision: store.currentRev };
    switch (request.action) {
      case AlarmAction.GET:
        return { header, alarms: alarms.list(request.alarm) };
      case AlarmAction.ACTIVATE: {
        if (request.alarm === AlarmType.NONE) return { header };
        const alarm = alarms.activate(request.memberID, request.alarm);
        this.#deps.onAlarmsChanged();
        return { header, alarms: [alarm] };
      }
      case AlarmAction.DEACTIVATE: {
        const alarm = alarms.deactivate(request.memberID, request.alarm);
        this.#deps.onAlarmsChanged();
        return { header, alarms: alarm === undefined ? [] : [alarm] };
      }
      default:
        return { header };
    }
  }
}

/** A write that is applied in slices. `run` returns the encoded response without its header. */
interface LargeWork {
  readonly run: (txn: StagedTxn, budget: ResponseBudget) => Work<readonly Uint8Array[]>;
  /** Changes state outside the store, atomically with the write. */
  readonly onPublish?: () => void;
}

/** Turns an EtcdError into a result. Rethrows any other error. */
function refusalOf(error: unknown): ApplyResult {
  if (error instanceof EtcdError) return { response: undefined, error, raisesNoSpace: false };
  throw error;
}

function isRefusedWhenCorrupt(command: Command): boolean {
  switch (command.kind) {
    case 'put':
    case 'deleteRange':
    case 'txn':
    case 'range':
    case 'compaction':
    case 'leaseGrant':
    case 'leaseRevoke':
      return true;
    default:
      return false;
  }
}

function costOf(command: Command): number {
  switch (command.kind) {
    case 'put':
      return putCost(command.request);
    case 'txn':
      return txnCost(command.request);
    case 'leaseGrant':
      return LEASE_COST_BYTES;
    default:
      return 0;
  }
}
