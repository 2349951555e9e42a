/**
 * The watch guarantees: filtering, order, exactly-once delivery, complete revisions, no gaps across reconnects, correct
 * progress notifications and exact prev_kv.
 */
import type { WatchedEvent, WatchRecord } from '../history.ts';
import type { Ledger } from './ledger.ts';
import { hold, shown } from './violation.ts';

/** Returns the number of events that were checked. */
export function checkWatch(record: WatchRecord, ledger: Ledger): number {
  const expected = ledger.changes(record.key, record.end, record.fromRevision);
  let at = 0;
  for (const delivery of record.deliveries) {
    const where = (): string => `${record.name} on ${record.key} through ${delivery.member}`;
    if (delivery.kind === 'events') {
      for (const event of delivery.events) expectEvent(record, event, expected[at++], where);
      const isWhole = expected[at]?.entry.mod !== expected[at - 1]?.entry.mod;
      hold(isWhole, 'revisions are delivered atomically', () => `${where()}: missing ${shown(expected[at])}`);
      continue;
    }
    // A watch that resumes or gets a bookmark must have received all earlier events.
    const upTo = delivery.kind === 'progress' ? delivery.revision : delivery.revision - 1;
    const missing = expected[at];
    const isComplete = missing === undefined || missing.entry.mod > upTo;
    const rule = delivery.kind === 'progress' ? 'progress notification follows all events' : 'a watch has no gap';
    hold(isComplete, rule, () => `${where()}: at ${upTo}, missing ${shown(missing)}`);
  }
  hold(at === expected.length, 'a watch receives every event', () => `${record.name}: missing ${shown(expected[at])}`);
  return at;
}

function expectEvent(
  { prevKv }: WatchRecord,
  event: WatchedEvent,
  expected: WatchedEvent | undefined,
  where: () => string,
): void {
  const isIt = event.type === expected?.type && shown(event.entry) === shown(expected.entry);
  hold(isIt, 'events in order, once each', () => `${where()}: ${shown(event)} instead of ${shown(expected)}`);
  const prev = prevKv ? expected.prev : undefined;
  hold(shown(event.prev) === shown(prev), 'prev_kv', () => `${where()}: ${shown(event)}, not ${shown(prev)}`);
}
