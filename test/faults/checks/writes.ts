/** Every revision comes from a request, and every acknowledged write appears exactly once. */
import { LEASED } from '../traffic/leases.ts';
import { LOCKS } from '../traffic/locks.ts';
import type { Change, History, Operation, WatchedEvent } from '../history.ts';
import type { Ledger } from './ledger.ts';
import { hold, shown, Violation } from './violation.ts';

/** The lock service writes these keys on behalf of waiting clients. */
const BY_SERVER = `${LOCKS}service/`;

/** Returns the revision at which each operation took effect, if it was acknowledged or appears in the history. */
export function checkWrites(history: History, ledger: Ledger): Map<Operation, number> {
  const effects = new Map<Operation, number>();
  const candidates = new Candidates(history);
  for (const operation of history.operations) {
    if (operation.result !== undefined) expectAcknowledged(operation, ledger, effects);
  }
  const byRevision = new Map([...effects].map(([operation, revision]) => [revision, operation]));
  hold(byRevision.size === effects.size, 'one write per revision', () => sharedRevision(effects));
  for (const event of ledger.events) {
    if (byRevision.has(event.entry.mod)) continue;
    const cause = candidates.explain(event);
    if (cause !== undefined) effects.set(cause, event.entry.mod);
  }
  return effects;
}

/** The change that an acknowledged operation made, or undefined if it made none. */
function effectOf({ request, result }: Operation): Change | undefined {
  if (result === undefined) return undefined;
  if (request.kind === 'change') {
    return request.change.kind === 'delete' && result.deleted === 0 ? undefined : request.change;
  }
  return request.kind === 'guarded' && result.succeeded === true ? request.change : undefined;
}

function expectAcknowledged(operation: Operation, ledger: Ledger, effects: Map<Operation, number>): void {
  const change = effectOf(operation);
  const revision = operation.result?.revision ?? 0;
  if (change === undefined) return;
  // A guarded delete of a missing key would succeed without a change, but the clients send none.
  const events = ledger.at(revision);
  const isThere = events.length === 1 && events.every((event) => isEffect(event, change));
  hold(isThere, 'acknowledged write lost', () => `${shown(operation)}, but revision ${revision} is ${shown(events)}`);
  effects.set(operation, revision);
}

function isEffect({ type, entry }: WatchedEvent, change: Change): boolean {
  if (entry.key !== change.key) return false;
  if (change.kind === 'delete') return type === 'DELETE';
  return type === 'PUT' && entry.value === change.value && entry.lease === (change.lease ?? 0n);
}

function sharedRevision(effects: Map<Operation, number>): string {
  const seen = new Map<number, Operation>();
  for (const [operation, revision] of effects) {
    const other = seen.get(revision);
    if (other !== undefined) return `${shown(operation)} and ${shown(other)}`;
    seen.set(revision, operation);
  }
  return '';
}

/** Operations with an unknown outcome. Each may have taken effect once. */
class Candidates {
  readonly #puts = new Map<string, Operation>();
  readonly #deletions = new Map<string, Operation[]>();

  constructor(history: History) {
    for (const operation of history.operations) {
      const { request } = operation;
      if (operation.result !== undefined || operation.refused) continue;
      if (request.kind !== 'change' && request.kind !== 'guarded') continue;
      const { change } = request;
      if (change.kind === 'put') this.#puts.set(change.value, operation);
      else this.#deletions.set(change.key, [...(this.#deletions.get(change.key) ?? []), operation]);
    }
  }

  /** The operation that caused the event; undefined for a legitimate change by the server. */
  explain(event: WatchedEvent): Operation | undefined {
    return event.type === 'PUT' ? this.#explainPut(event) : this.#explainDeletion(event);
  }

  #explainPut(event: WatchedEvent): Operation | undefined {
    const { entry } = event;
    if (entry.key.startsWith(BY_SERVER) && entry.value === '') return undefined;
    const operation = this.#puts.get(entry.value);
    const { request } = operation ?? {};
    const isIt = request?.kind === 'change' || request?.kind === 'guarded' ? isEffect(event, request.change) : false;
    hold(operation !== undefined && isIt, 'unrequested or duplicate put', () => shown(event));
    this.#puts.delete(entry.value);
    return operation;
  }

  #explainDeletion(event: WatchedEvent): Operation | undefined {
    const { key } = event.entry;
    // Lease expiry has its own check. An abandoned wait for a lock ends with a deletion.
    if (key.startsWith(LEASED) || key.startsWith(LOCKS)) return undefined;
    const operations = this.#deletions.get(key) ?? [];
    const possible = operations.find(({ request }) => {
      return request.kind !== 'guarded' || request.guard.equals === event.prev?.mod;
    });
    if (possible === undefined) throw new Violation('unrequested or duplicate delete', shown(event));
    operations.splice(operations.indexOf(possible), 1);
    return possible;
  }
}
