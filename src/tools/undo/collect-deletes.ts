/** Reads the delete events that a selector names, and those of their dependents. */
import { EMPTY, equalBytes, fromBinaryString, startsWithBytes } from '#core/base/bytes.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { safeText } from '#core/base/key-text.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import type { ContainerSpans } from './container-spans.ts';
import { containerKey, containerText, type Container } from './containers.ts';
import { CASCADE_REVISIONS, Cascades, deleteEvent } from './delete-event.ts';
import { detached, keyAt, NOW, singleKey, widestReadable, withPrefix, type Change } from './history.ts';
import { isOpaque, routineReason } from './objects.ts';
import { applyExclusions, checkPlanSize, ENTRY_BYTES, type UndoRequest } from './request.ts';
import { inScope, narrower } from './scope.ts';
import { selectsKey, type Selector } from './selector.ts';
import { countSkip, type Findings } from './step.ts';

export interface Deleted {
  /** The last version. */
  readonly kv: KeyValue;
  /** The revision of the delete; Infinity if a finalizer holds the object. */
  readonly revision: number;
  /** Whether its request deleted no other key, as the API server's requests do. */
  readonly isAlone: boolean;
}

/** Keys are binary strings. */
interface Collected {
  /** Of a key that was deleted twice, the first version counts: a controller made the second. */
  readonly deleted: Map<string, Deleted>;
  /** The selected keys that are already counted as skips. Their values are not kept. */
  readonly skipped: ReadonlySet<string>;
}

/** Also fills in `spans`. */
export async function collectDeletes(
  request: UndoRequest,
  selector: Selector,
  spans: ContainerSpans,
  findings: Findings,
): Promise<Collected> {
  const { cluster, history, scope } = request;
  const collector = new Collector(request, selector, spans, findings);
  const isKubernetes = narrower(scope.root, scope.prefix) !== undefined;
  const wider = isKubernetes ? [EMPTY, scope.root] : [];
  const own = scope.namespaces.length > 0 ? scope.root : scope.prefix;
  const prefix = await widestReadable(
    cluster,
    wider.filter(({ length }) => length < own.length),
    own,
  );
  if (isKubernetes && prefix.length > scope.root.length)
    findings.warnings.push('deleted dependents outside the prefix cannot be checked: permission denied');
  const span = { first: selector.first, last: selector.last + CASCADE_REVISIONS };
  const followed = spans.all.filter(({ key }) => startsWithBytes(key, prefix));
  const puts = followed.map(({ key }) => singleKey(key));
  const searched = await history.changes({ deletions: withPrefix(prefix), puts, span }, (change) => {
    spans.add(change);
    if (change.current === undefined) collector.add(change);
  });
  if (searched.first > selector.first) throw etcdError('Compacted');
  if (searched.last < selector.last && selector.last !== Infinity)
    throw new Error(
      `the history ends at revision ${searched.last}, before the deletion's last revision ${selector.last}`,
    );
  for (const { container, last } of selector.last === Infinity ? followed : []) {
    if (last === Infinity) await checkUnfinished(request, container, searched.last, findings);
  }
  await reportOmitted(request, selector, collector, findings);
  return { deleted: collector.deleted(), skipped: collector.skipped };
}

/** For a termination that has no end in the history. A backup may have stopped before that end. */
async function checkUnfinished(
  { cluster, history, scope }: UndoRequest,
  container: Container,
  lastSearched: number,
  findings: Findings,
): Promise<void> {
  const key = containerKey(scope.root, container);
  const live = await keyAt(cluster, key, NOW);
  const text = `the history ends at revision ${lastSearched}, before the termination of ${safeText(containerText(container))} did`;
  const isGone = live === undefined || live.createRevision > findings.revision;
  if (isGone && (await keyAt(history, key, findings.revision)) !== undefined)
    throw new Error(`${text}: undo without --deletion`);
  if (history !== cluster && lastSearched < (await cluster.currentRevision()))
    findings.warnings.push(`${text}: keys that were deleted later return only without --deletion`);
}

class Collector {
  /** The keys of the dependents, if the request does not include them. */
  readonly omittedDependents: string[] = [];
  /** The number of other deletes whose owners are unknown. */
  opaqueDeletes = 0;
  readonly skipped = new Set<string>();
  readonly #cascades = new Cascades();
  readonly #request: UndoRequest;
  readonly #selector: Selector;
  readonly #findings: Findings;
  readonly #selected = new Map<string, { readonly kv: KeyValue; readonly revision: number }>();
  readonly #spans: ContainerSpans;
  /** The revisions that deleted several keys. */
  readonly #shared = new Set<number>();
  #lastRevision = 0;
  #bytes = 0;

  constructor(request: UndoRequest, selector: Selector, spans: ContainerSpans, findings: Findings) {
    this.#request = request;
    this.#selector = selector;
    this.#findings = findings;
    this.#spans = spans;
  }

  add(change: Change): void {
    const { key, revision, previous } = change;
    const { scope, roots, withDependents } = this.#request;
    if (previous === undefined) throw etcdError('Compacted');
    if (revision === this.#lastRevision) this.#shared.add(revision);
    this.#lastRevision = revision;
    roots.learn(previous);
    const event = deleteEvent(change, roots.of(key));
    const { root = scope.root } = event;
    const isOwn = equalBytes(root, scope.root);
    const isNew = !this.#selected.has(event.key) && !this.skipped.has(event.key);
    const isNamed = isNew && this.#selects(root, change);
    const cause = isNew && !isNamed ? this.#cascades.causeOf(event) : undefined;
    const isWanted = isOwn && (isNamed || cause !== undefined) && !applyExclusions(this.#request, key, this.#findings);
    if (isWanted) this.#cascades.add(event, cause);
    if (isNamed || (cause !== undefined && withDependents)) {
      this.#select(event.key, previous, revision, isOwn);
    } else if (isWanted) {
      this.omittedDependents.push(event.key);
    } else if (isOwn && !event.isRoutine) {
      if (inScope(scope, key)) countSkip(this.#findings, 'otherDeletion');
      if (event.root !== undefined && isOpaque(previous.value)) this.opaqueDeletes++;
    }
  }

  deleted(): Map<string, Deleted> {
    return new Map(
      Array.from(this.#selected, ([id, { kv, revision }]) => [
        id,
        { kv, revision, isAlone: !this.#shared.has(revision) },
      ]),
    );
  }

  #select(id: string, kv: KeyValue, revision: number, isOwn: boolean): void {
    const routine = isOwn ? routineReason(this.#request.scope.root, kv) : undefined;
    const reason = applyExclusions(this.#request, kv.key, this.#findings) ? 'excluded' : routine;
    if (reason === undefined) {
      this.#selected.set(id, { kv: detached(kv), revision });
      this.#bytes += ENTRY_BYTES + kv.value.length;
    } else {
      this.skipped.add(id);
      countSkip(this.#findings, reason);
    }
    this.#bytes += id.length;
    checkPlanSize(this.#request, this.#bytes);
  }

  #selects(root: Uint8Array, { key, revision }: Change): boolean {
    if (revision > this.#selector.last || !selectsKey(this.#selector, { ...this.#request.scope, root }, key))
      return false;
    return this.#spans.around(root, key).every(({ last }) => revision <= last);
  }
}

async function reportOmitted(
  { cluster, scope }: UndoRequest,
  selector: Selector,
  { omittedDependents, opaqueDeletes }: Collector,
  findings: Findings,
): Promise<void> {
  let keys = 0;
  for (const key of omittedDependents) {
    if ((await keyAt(cluster, fromBinaryString(key), NOW)) === undefined) keys++;
  }
  if (keys > 0) findings.related.push({ ...scope, selector, reason: 'dependents', keys });
  if (opaqueDeletes > 0 && scope.namespaces.length === 0) {
    findings.warnings.push(
      `${opaqueDeletes} encrypted objects were deleted by other requests at about that time, and may have been dependents: ` +
        'undo lists them with --namespace',
    );
  }
}
