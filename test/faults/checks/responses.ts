/**
 * Every response equals the store at the revision in its header, and revisions follow real time: no response has an
 * older revision than any client had observed before the request. This is strict serializability in revision order.
 */
import type { OperationResult, Entry, History, Operation, RangeQuery } from '../history.ts';
import type { Ledger } from './ledger.ts';
import { hold, shown } from './violation.ts';

/** `effects` maps each write to the revision at which it took effect. */
export function checkResponses(history: History, ledger: Ledger, effects: ReadonlyMap<Operation, number>): void {
  for (const operation of history.operations)
    if (operation.result !== undefined) expectMatchesLedger(operation, ledger);
  expectRealTime(history, effects);
}

function expectMatchesLedger(operation: Operation, ledger: Ledger): void {
  const { request, result } = operation;
  if (result === undefined) return;
  const { revision } = result;
  const isKnown = revision <= ledger.revision;
  hold(isKnown, 'a revision that does not exist', () => `${shown(operation)}, the store ends at ${ledger.revision}`);
  if (request.kind === 'range') expectRange(operation, request, result, ledger);
  if (request.kind === 'guarded') {
    const { guard, change } = request;
    const before = ledger.get(guard.key, result.succeeded === true ? revision - 1 : revision)?.[guard.target] ?? 0;
    const holds = before === guard.equals;
    hold(holds === result.succeeded, 'wrong compare result', () => `${shown(operation)}, but it was ${before}`);
    if (!holds) expectEntries(operation, ledger.range(change.key, undefined, revision), result.entries);
  }
  if (request.kind === 'change' && request.change.kind === 'delete') {
    const had = ledger.get(request.change.key, result.deleted === 0 ? revision : revision - 1) !== undefined;
    hold(had === (result.deleted === 1), 'wrong delete count', () => shown(operation));
  }
}

function expectRange(operation: Operation, query: RangeQuery, result: OperationResult, ledger: Ledger): void {
  const { key, end, limit = 0, revision = result.revision } = query;
  const all = ledger.range(key, end, revision);
  const some = limit === 0 ? all : all.slice(0, limit);
  expectEntries(operation, some, result.entries);
  const isRight = result.count === all.length && result.more === some.length < all.length;
  hold(isRight, 'wrong count or more flag', () => `${shown(operation)} of ${all.length}`);
}

function expectEntries(operation: Operation, expected: readonly Entry[], got: readonly Entry[] = []): void {
  hold(shown(got) === shown(expected), 'wrong response', () => `${shown(operation)}, should be ${shown(expected)}`);
}

/** Sweeps over time: `newest` is the highest revision that a client had observed when an operation began. */
function expectRealTime(history: History, effects: ReadonlyMap<Operation, number>): void {
  const completed = history.operations
    .filter(({ result }) => result !== undefined)
    .toSorted((a, b) => a.returnMs - b.returnMs);
  const asked = history.operations.toSorted((a, b) => a.callMs - b.callMs);
  let newest: Operation | undefined;
  let next = 0;
  for (const operation of asked) {
    for (; next < completed.length; next++) {
      const before = completed[next] as Operation;
      if (before.returnMs >= operation.callMs) break;
      if ((before.result?.revision ?? 0) > (newest?.result?.revision ?? 0)) newest = before;
    }
    const known = newest?.result?.revision ?? 0;
    const effect = effects.get(operation);
    if (effect !== undefined) {
      hold(effect > known, 'write applied before it was sent', () => `${shown(operation)} after ${shown(newest)}`);
      continue;
    }
    const { request, result } = operation;
    if (result === undefined || (request.kind === 'range' && request.serializable === true)) continue;
    hold(result.revision >= known, 'stale response', () => `${shown(operation)} after ${shown(newest)}`);
  }
}
