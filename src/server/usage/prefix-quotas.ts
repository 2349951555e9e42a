/**
 * Rejects a request that would create a key under an exhausted prefix quota. The member that receives the request
 * decides before it proposes, so applying stays the same on all members, and concurrent requests may overshoot a limit.
 */
import { authorize } from '#core/apply/authorize.ts';
import type { Proposal } from '#core/apply/proposal.ts';
import { rangeOf } from '#core/apply/range-of.ts';
import { takenOps } from '#core/apply/write-footprint.ts';
import { EMPTY, prefixEnd } from '#core/base/bytes.ts';
import { Code, EtcdError } from '#core/base/etcd-error.ts';
import { keyText } from '#core/base/key-text.ts';
import type { PutRequest, RequestOp, TxnRequest } from '#core/gen/rpc.ts';
import { POINTERS } from '#core/mvcc/key-index.ts';
import { WorkJob } from '#core/ports/job.ts';
import { EXEMPT_KEYS_MAX, ExemptKeys } from '#core/usage/exempt-keys.ts';
import { exhaustedQuota, type Quota } from '#core/usage/quota.ts';
import type { Caller } from '../callers/caller.ts';
import type { Server } from '../core.ts';
import type { UsageMonitor } from './usage-monitor.ts';

const LOG_INTERVAL_MS = 60_000;

export type PrefixQuotasDeps = Pick<Server, 'authenticator' | 'clock' | 'core' | 'jobs' | 'logger' | 'store'>;
export type PuttingProposal = Proposal<'put'> | Proposal<'txn'>;

export class PrefixQuotas {
  /** Requests rejected so far. */
  rejections = 0;
  readonly #deps: PrefixQuotasDeps;
  readonly #usage: Pick<UsageMonitor, 'ledger' | 'quotas'>;
  readonly #exempt: ExemptKeys;
  /** By exempt prefix: settles when its last create has ended. */
  readonly #exemptCreates = new Map<Uint8Array, Promise<unknown>>();
  #loggedMs = -Infinity;

  constructor(deps: PrefixQuotasDeps, usage: Pick<UsageMonitor, 'ledger' | 'quotas'>) {
    this.#deps = deps;
    this.#usage = usage;
    this.#exempt = new ExemptKeys(usage.ledger.tree.grouping.roots, usage.quotas.prefixes);
  }

  /** Calls `propose` unless a quota rejects the request. */
  admit<T>(caller: Caller, proposal: PuttingProposal, propose: () => Promise<T>): Promise<T> {
    const isSuspect =
      proposal.kind === 'put' ? this.#violated(proposal.request) !== undefined : this.#mayViolate(proposal.request);
    return isSuspect ? this.#judge(caller, proposal, propose) : propose();
  }

  async #judge<T>(caller: Caller, proposal: PuttingProposal, propose: () => Promise<T>): Promise<T> {
    const { authenticator, core, store } = this.#deps;
    // A member that lags must not take the update of a key that it has not seen yet for a create.
    await core.linearizable();
    // The verdict reveals whether keys exist and whether comparisons hold.
    await authenticator.permit(caller, (auth, user) => authorize(auth, store, user, proposal));
    const puts = proposal.kind === 'put' ? [proposal.request] : await this.#executedPuts(proposal.request);
    for (const put of puts) {
      const quota = this.#violated(put);
      if (quota === undefined) continue;
      // kube-apiserver writes one key per txn. Several could exceed the bound on exempt keys.
      const prefix = puts.length === 1 ? this.#exempt.prefixOf(put.key, put.value) : undefined;
      if (prefix === undefined) throw this.#rejection(quota);
      return this.#createExempt(prefix, quota, propose);
    }
    return propose();
  }

  /** One at a time, so that each create counts those before it. */
  #createExempt<T>(prefix: Uint8Array, quota: Quota, propose: () => Promise<T>): Promise<T> {
    const { jobs, store } = this.#deps;
    const create = async (): Promise<T> => {
      const range = { ...rangeOf(prefix, prefixEnd(prefix) ?? EMPTY), countOnly: true };
      if ((await jobs.run(store.rangeJob(range))).count >= EXEMPT_KEYS_MAX) throw this.#rejection(quota);
      return propose();
    };
    const created = this.#exemptCreates.get(prefix)?.then(create, create) ?? create();
    this.#exemptCreates.set(prefix, created);
    return created;
  }

  #violated({ key, ignoreValue, ignoreLease }: PutRequest): Quota | undefined {
    // Such a put fails instead of creating a key.
    if (ignoreValue || ignoreLease) return undefined;
    const quota = exhaustedQuota(this.#usage.quotas, this.#usage.ledger, key);
    return quota !== undefined && POINTERS.find(this.#deps.store.reader, key) === undefined ? quota : undefined;
  }

  /** Considers all branches. */
  #mayViolate({ success, failure }: TxnRequest): boolean {
    const isSuspect = ({ requestPut: put, requestTxn: txn }: RequestOp): boolean =>
      put === undefined ? txn !== undefined && this.#mayViolate(txn) : this.#violated(put) !== undefined;
    return success.some(isSuspect) || failure.some(isSuspect);
  }

  /** The puts of the branches that the txn would take now. */
  async #executedPuts(request: TxnRequest): Promise<PutRequest[]> {
    const { jobs, store } = this.#deps;
    const ops = await jobs.run(new WorkJob(takenOps(store, request)));
    return ops.flatMap(({ requestPut }) => requestPut ?? []);
  }

  /**
   * etcd's client does not retry FailedPrecondition, and kube-apiserver passes the text on to its own client.
   * ResourceExhausted is the code of NOSPACE.
   */
  #rejection({ prefix, source, used, unit, limit }: Quota): EtcdError {
    const { clock, logger } = this.#deps;
    this.rejections++;
    if (clock.monotonicMs() - this.#loggedMs >= LOG_INTERVAL_MS) {
      this.#loggedMs = clock.monotonicMs();
      logger.warn('prefix quota exceeded; rejecting new keys', { prefix: keyText(prefix), quota: source, used, unit });
    }
    return new EtcdError(
      Code.FailedPrecondition,
      `quorate: prefix quota exceeded: ${keyText(prefix)} holds ${used} ${unit} and its limit is ${limit} (${source}); ` +
        'delete keys under this prefix or raise the limit',
    );
  }
}
