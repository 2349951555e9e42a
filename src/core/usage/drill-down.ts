/** Queries that the store's ledger cannot serve. Each gets a ledger of its own, which one scan of its prefix fills. */
import { startsWithBytes } from '../base/bytes.ts';
import { keyOfText } from '../base/key-text.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Work } from '../ports/job.ts';
import type { UsageQuery, UsageReport } from '../ports/usage-report.ts';
import { buildReport } from './build-report.ts';
import { detectRoots } from './detect-roots.ts';
import { Grouping, rootOfPrefix } from './grouping.ts';
import { Ledger } from './ledger.ts';

const ROWS_PER_STEP = 10_000;

/** The grouping for the scan that the query needs; undefined if `ledger` has the figures. */
export function* scanGrouping({ tree }: Ledger, store: MvccStore, query: UsageQuery): Work<Grouping | undefined> {
  const scope = keyOfText(query.prefix);
  const { etcdPrefixes = [], detect = false } = query;
  const own = tree.grouping;
  const detected = detect && etcdPrefixes.length === 0 ? yield* detectRoots(tree, store, scope) : [];
  // A tenant's objects stay grouped under their tenant.
  const others = detected.filter((root) => own.tenantOf(root) === undefined);
  const roots = etcdPrefixes.length > 0 ? etcdPrefixes.map(rootOfPrefix) : [...own.roots, ...others];
  const wanted = new Grouping(roots, scope, own.tenantParents);
  const isGroupedAlike = roots.every((root) => own.hasRoot(root)) && own.roots.every((root) => wanted.hasRoot(root));
  const firstLevel = [...(tree.root.children?.values() ?? [])];
  const isCounted = scope.length === 0 || firstLevel.some(({ prefix }) => startsWithBytes(prefix, scope));
  const type = tree.child(tree.root, scope);
  const isNamespace = type !== undefined && own.isResourceType(type.prefix) && tree.find(scope) !== undefined;
  return isGroupedAlike && (isCounted || (isNamespace && query.repeated === true)) ? undefined : wanted;
}

/** For a store that is not being written to. */
export function* reportOfIdleStore(store: MvccStore, query: UsageQuery): Work<UsageReport> {
  const whole = yield* filledLedger(store, new Grouping());
  const grouping = yield* scanGrouping(whole, store, query);
  return yield* buildReport(
    grouping === undefined ? whole : yield* filledLedger(store, grouping),
    store,
    query,
    undefined,
  );
}

function* filledLedger(store: MvccStore, grouping: Grouping): Work<Ledger> {
  const ledger = new Ledger({ grouping, countsStoredUpdates: true });
  while (ledger.isScanning) {
    ledger.step(store.reader, ROWS_PER_STEP);
    yield ROWS_PER_STEP;
  }
  return ledger;
}
