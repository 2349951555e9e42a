/**
 * Rejects a request that would create a key under an exhausted prefix quota, and the puts of a limited prefix that
 * causes a shortage of space. The member that receives the request decides before it proposes, so applying stays the
 * same on all members, and concurrent requests may overshoot a limit.
 */
import { authorize } from '#core/apply/authorize.ts';
import type { Proposal } from '#core/apply/proposal.ts';
import { rangeOf } from '#core/apply/range-of.ts';
import { takenOps } from '#core/apply/write-footprint.ts';
import { EMPTY, prefixEnd, toBinaryString } from '#core/base/bytes.ts';
import { Code, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { keyText } from '#core/base/key-text.ts';
import type { PutRequest, TxnRequest } from '#core/gen/rpc.ts';
import { POINTERS } from '#core/mvcc/key-index.ts';
import { WorkJob } from '#core/ports/job.ts';
import type { LogFields } from '#core/ports/logger.ts';
import { EXEMPT_KEYS_MAX, ExemptKeys } from '#core/usage/exempt-keys.ts';
import { closedTenants, exhaustedQuota, type Quota } from '#core/usage/quota.ts';
import { excessText, type Excess } from '#core/usage/excess.ts';
import { TENANT_NAME_BYTES_MAX, Tenants } from '#core/usage/tenants.ts';
import type { Caller } from '../callers/caller.ts';
import type { Server } from '../core.ts';
import { Semaphore } from '../semaphore.ts';
import { LARGE_BYTES, ShortageGuard } from './shortage-guard.ts';
import type { UsageMonitor } from './usage-monitor.ts';

const LOG_INTERVAL_MS = 60_000;

export type PrefixQuotasDeps = Pick<
  Server,
  'authenticator' | 'clock' | 'cluster' | 'core' | 'jobs' | 'logger' | 'store'
>;
export type PuttingProposal = Proposal<'put'> | Proposal<'txn'>;

export class PrefixQuotas {
  /** Requests rejected so far: at a limit, and in a shortage. */
  rejections = 0;
  shortageRejections = 0;
  readonly #deps: PrefixQuotasDeps;
  readonly #usage: Pick<UsageMonitor, 'ledger' | 'quotas' | 'rejectedBytes'>;
  readonly #exempt: ExemptKeys;
  readonly #shortage: ShortageGuard;
  readonly #exemptCreates: Queues = new Map();
  readonly #suspectWrites: Queues = new Map();
  /** Taken by the head of each prefix's queue, so that the prefixes take turns. */
  readonly #largeSuspectWrite = new Semaphore(1);
  /** A timeout after the last suspect write that applied. Waiting requests time out only if none does. */
  #stalledMs = -Infinity;
  /** By message. */
  readonly #loggedMs = new Map<string, number>();

  constructor(deps: PrefixQuotasDeps, usage: Pick<UsageMonitor, 'ledger' | 'quotas' | 'rejectedBytes'>) {
    this.#deps = deps;
    this.#usage = usage;
    this.#exempt = new ExemptKeys(usage.ledger.tree.grouping, usage.quotas.prefixes);
    this.#shortage = new ShortageGuard(deps, usage, this.#exempt);
  }

  /** Calls `propose` unless a quota rejects the request. */
  admit<T>(caller: Caller, proposal: PuttingProposal, propose: () => Promise<T>): Promise<T> {
    const puts = proposal.kind === 'put' ? [proposal.request] : possiblePuts(proposal.request);
    if (puts.length === 0) return propose();
    const costBytes = this.#shortage.costOf(puts);
    const isSuspect =
      this.#shortage.suspect(puts, costBytes) !== undefined || puts.some((put) => this.#violated(put) !== undefined);
    return isSuspect ? this.#judge(caller, proposal, propose) : this.#shortage.track(costBytes, propose);
  }

  async #judge<T>(caller: Caller, proposal: PuttingProposal, propose: () => Promise<T>): Promise<T> {
    const { authenticator, core, store } = this.#deps;
    // A member that lags must not take the update of a key that it has not seen yet for a create.
    await core.linearizable();
    // The verdict reveals whether keys exist and whether comparisons hold.
    await authenticator.permit(caller, (auth, user) => authorize(auth, store, user, proposal));
    const puts = proposal.kind === 'put' ? [proposal.request] : await this.#executedPuts(proposal.request);
    const proposeIfSpace = (): Promise<T> => this.#unlessShortage(caller, puts, propose);
    for (const put of puts) {
      const quota = this.#violated(put);
      if (quota === undefined) continue;
      if (quota instanceof Tenants) throw this.#noAccount(quota);
      // kube-apiserver writes one key per txn. Several could exceed the bound on exempt keys.
      const prefix = puts.length === 1 && quota.limit > 0 ? this.#exempt.prefixOf(put.key, put.value) : undefined;
      if (prefix === undefined) throw this.#rejection(quota);
      return this.#createExempt(prefix, quota, proposeIfSpace);
    }
    return proposeIfSpace();
  }

  /** One at a time, so that each create counts those before it. */
  #createExempt<T>(prefix: Uint8Array, quota: Quota, propose: () => Promise<T>): Promise<T> {
    const { jobs, store } = this.#deps;
    return oneAtATime(this.#exemptCreates, prefix, async () => {
      const range = { ...rangeOf(prefix, prefixEnd(prefix) ?? EMPTY), countOnly: true };
      if ((await jobs.run(store.rangeJob(range))).count >= EXEMPT_KEYS_MAX) throw this.#rejection(quota);
      return propose();
    });
  }

  /** While a prefix is suspect, it writes one request at a time, so that no verdict rests on an estimate. */
  async #unlessShortage<T>(caller: Caller, puts: readonly PutRequest[], propose: () => Promise<T>): Promise<T> {
    const { clock, core } = this.#deps;
    const costBytes = this.#shortage.costOf(puts);
    const prefix = this.#shortage.suspect(puts, costBytes);
    if (prefix === undefined) return this.#shortage.track(costBytes, propose);
    const deadlineMs = core.requestDeadlineMs();
    const begin = async (): Promise<{ outcome: Promise<T> }> => {
      if (caller.cancelled || clock.monotonicMs() >= Math.max(deadlineMs, this.#stalledMs)) throw etcdError('Timeout');
      const isSuspect = this.#shortage.suspect(puts, costBytes) !== undefined;
      const excess = isSuspect ? this.#shortage.judge(puts, costBytes) : undefined;
      if (excess !== undefined) throw this.#shortageRejection(excess, costBytes);
      const outcome = this.#shortage.track(costBytes, propose);
      if (isSuspect) {
        await outcome;
        this.#stalledMs = core.requestDeadlineMs();
      }
      return { outcome };
    };
    const task = costBytes < LARGE_BYTES ? begin : () => this.#largeSuspectWrite.run(begin);
    return (await oneAtATime(this.#suspectWrites, prefix, task)).outcome;
  }

  /** What the put would exceed by creating its key: a quota, or the number of tenants. */
  #violated({ key, ignoreValue, ignoreLease }: PutRequest): Quota | Tenants | undefined {
    // Such a put fails instead of creating a key.
    if (ignoreValue || ignoreLease) return undefined;
    const { ledger, quotas } = this.#usage;
    const quota = closedTenants(ledger, key) ?? exhaustedQuota(quotas, ledger, key);
    return quota !== undefined && POINTERS.find(this.#deps.store.reader, key) === undefined ? quota : undefined;
  }

  /** The puts of the branches that the txn would take now. */
  async #executedPuts(request: TxnRequest): Promise<PutRequest[]> {
    const { jobs, store } = this.#deps;
    const ops = await jobs.run(new WorkJob(takenOps(store, request)));
    return ops.flatMap(({ requestPut }) => requestPut ?? []);
  }

  #rejection({ prefix, source, used, unit, limit }: Quota): EtcdError {
    this.rejections++;
    this.#warn('prefix quota exceeded; rejecting new keys', { prefix: keyText(prefix), quota: source, used, unit });
    return exceeded(
      `${keyText(prefix)} holds ${used} ${unit} and its limit is ${limit} (${source}); ` +
        'delete keys under this prefix or raise the limit',
    );
  }

  #noAccount({ total, max }: Tenants): EtcdError {
    const prefix = keyText(total.prefix);
    this.rejections++;
    this.#warn('too many tenants, or too long a name; rejecting a new tenant', { prefix, 'tenants-max': max });
    return exceeded(
      `${prefix} admits at most ${max} tenants, with names of at most ${TENANT_NAME_BYTES_MAX} bytes (--tenant-quota); ` +
        'a deleted tenant counts until its history is compacted',
    );
  }

  #shortageRejection(excess: Excess, costBytes: number): EtcdError {
    const { prefix, bytes } = excess;
    this.#usage.rejectedBytes = this.#shortage.neededBytes(costBytes);
    this.shortageRejections++;
    this.#warn('a prefix has nearly filled the store; rejecting its puts', {
      prefix: keyText(prefix),
      'excess-bytes': bytes,
      'free-bytes': this.#deps.core.space().freeBytes,
    });
    return exceeded(`the store is nearly full, so ${excessText(excess)}`);
  }

  #warn(message: string, fields: LogFields): void {
    const { clock, logger } = this.#deps;
    if (clock.monotonicMs() - (this.#loggedMs.get(message) ?? -Infinity) < LOG_INTERVAL_MS) return;
    this.#loggedMs.set(message, clock.monotonicMs());
    logger.warn(message, fields);
  }
}

/**
 * etcd's client does not retry FailedPrecondition, and kube-apiserver passes the text on to its own client.
 * ResourceExhausted is the code of NOSPACE.
 */
function exceeded(detail: string): EtcdError {
  return new EtcdError(Code.FailedPrecondition, `quorate: prefix quota exceeded: ${detail}`);
}

/** The puts of all branches. */
function possiblePuts({ success, failure }: TxnRequest, puts: PutRequest[] = []): PutRequest[] {
  for (const { requestPut, requestTxn } of [...success, ...failure]) {
    if (requestPut !== undefined) puts.push(requestPut);
    else if (requestTxn !== undefined) possiblePuts(requestTxn, puts);
  }
  return puts;
}

/** By prefix, as a binary string: settles when its last task has ended. */
type Queues = Map<string, Promise<unknown>>;

async function oneAtATime<T>(queues: Queues, prefix: Uint8Array, task: () => Promise<T>): Promise<T> {
  const name = toBinaryString(prefix);
  const result = queues.get(name)?.then(task, task) ?? task();
  queues.set(name, result);
  try {
    return await result;
  } finally {
    if (queues.get(name) === result) queues.delete(name);
  }
}
