/** The keys of an undo with a selector: those of one deletion, each as it was before its own deletion began. */
import { compareBytes, fromBinaryString, successor, toBinaryString } from '#core/base/bytes.ts';
import { keyText, safeText } from '#core/base/key-text.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import {
  containerAt,
  containerKey,
  containerText,
  customPrefix,
  DEFINITIONS,
  NAMESPACES,
  type Container,
} from './containers.ts';
import { collectDeletes, type Deleted } from './collect-deletes.ts';
import { ContainerSpans } from './container-spans.ts';
import { detached, keyAt, NOW, versionIfKept, type Cluster } from './history.ts';
import { isOpaque, isStorage, isTerminating, routineReason } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { revisionBeforeTermination, showsTermination, versionsBeforeDeletion } from './rewind.ts';
import { namespaceOf, narrower, scanScope, underRoot, type Scope } from './scope.ts';
import { selectedDefinition, selectorText, selectsKey, type Selector } from './selector.ts';
import type { Findings, Pair } from './step.ts';

const LOOKUP_KEYS = 64;

export async function* deletionPairs(request: UndoRequest, given: Selector, findings: Findings): AsyncGenerator<Pair> {
  const { cluster, scope } = request;
  const definition = selectedDefinition(given);
  const containers = scope.namespaces.map((name): Container => ({ resource: NAMESPACES, name }));
  if (definition !== undefined) containers.push({ resource: DEFINITIONS, name: definition });
  const revision = (findings.revision = await beginningOf(request, containers, findings));
  const searched = { ...given, first: revision + 1 };
  const spans = new ContainerSpans(scope.root, searched, containers);
  const { deleted, skipped } = await collectDeletes(request, searched, spans, findings);
  const selector = (findings.selector = { ...searched, last: Math.min(given.last, spans.end) });
  for await (const kv of heldObjects(request, selector)) {
    const id = toBinaryString(kv.key);
    if (!deleted.has(id) && !skipped.has(id)) deleted.set(id, { kv: detached(kv), revision: Infinity, isAlone: true });
  }
  checkMatches(scope, given, [...deleted.keys(), ...skipped]);
  const readable: KeyValue[] = [];
  const versions: KeyValue[] = [];
  for (const each of deleted.values()) {
    const { kv } = each;
    if (parseKey(kv.key, scope.root) === undefined || routineReason(scope.root, kv) !== undefined) versions.push(kv);
    else if (!isOpaque(kv.value)) readable.push(kv);
    else versions.push(await encryptedVersion(request, each, spans, findings));
  }
  const all = [...versions, ...(await readableVersions(request, readable, selector, findings))];
  for await (const [earlier, live] of withLive(cluster, all)) yield { earlier, live, revision };
}

function checkMatches(scope: Scope, selector: Selector, deleted: readonly string[]): void {
  const matched = new Set(deleted.map((key) => namespaceOf(scope, fromBinaryString(key))));
  const unmatched = scope.namespaces.find((name) => !matched.has(name));
  if (deleted.length > 0 && unmatched === undefined) return;
  const where = unmatched === undefined ? 'with this prefix' : `in namespace ${unmatched}`;
  const option = `--deletion=${safeText(selectorText(selector))}`;
  throw new Error(`${option} matches no deleted key ${where}: copy all options of a row that undo lists`);
}

/** The revision before the deletion. A list that was made from a shorter history names a later one. */
async function beginningOf(
  request: UndoRequest,
  containers: readonly Container[],
  findings: Findings,
): Promise<number> {
  const { history, scope, revision } = request;
  for (const container of containers) {
    if (!(await showsTermination(history, scope.root, container, revision))) continue;
    const began = `${safeText(containerText(container))} was already terminating at revision ${revision}`;
    // Going back would also select the earlier deletes in the other containers.
    if (containers.length > 1) throw new Error(`${began}: undo it separately`);
    const earlier = (await revisionBeforeTermination(history, scope.root, container, revision)).revision;
    findings.warnings.push(`${began}, so the plan goes back to revision ${earlier}`);
    return earlier;
  }
  return revision;
}

/** The objects whose deletion began in the selected revisions, and that still existed at their end. */
async function* heldObjects(request: UndoRequest, selector: Selector): AsyncGenerator<KeyValue> {
  const { cluster, history, scope } = request;
  const { root } = scope;
  const name = selectedDefinition(selector);
  const prefixes =
    name === undefined ? [root] : [containerKey(root, { resource: DEFINITIONS, name }), customPrefix(root, name)];
  const isOpen = selector.last === Infinity;
  const candidates: KeyValue[] = [];
  for (const prefix of prefixes.flatMap((each) => narrower(each, scope.prefix) ?? [])) {
    const part = underRoot({ ...scope, prefix }, root);
    for await (const kv of isOpen ? scanScope(cluster, part, NOW) : scanScope(history, part, selector.last)) {
      if (kv.modRevision < selector.first || !selectsKey(selector, scope, kv.key)) continue;
      if (isOpen && kv.createRevision >= selector.first) continue;
      if (isTerminating(kv.value) || (isOpen && isOpaque(kv.value))) candidates.push(detached(kv));
    }
  }
  // A second loop, so that a backup is replayed once for each of the two revisions.
  for (const kv of candidates) {
    const before = await keyAt(history, kv.key, selector.first - 1);
    if (before?.createRevision !== kv.createRevision || !isTerminating(before.value)) yield kv;
  }
}

/** A foreground deletion or a finalizer deletes the dependents before their owner, so the selector may miss them. */
async function readableVersions(
  { history, scope }: UndoRequest,
  kvs: readonly KeyValue[],
  selector: Selector,
  findings: Findings,
): Promise<KeyValue[]> {
  let earliest: KeyValue | undefined;
  const versions = await versionsBeforeDeletion(history, kvs, (kv) => {
    const isEarlier = kv.modRevision < (earliest?.modRevision ?? selector.first - 1);
    if (isEarlier && !isStorage(parseKey(kv.key, scope.root))) earliest = kv;
  });
  if (earliest !== undefined) {
    const wider = selectorText({ first: earliest.modRevision, last: selector.last });
    findings.warnings.push(
      `the deletion of ${keyText(earliest.key)} began at revision ${earliest.modRevision}, and the plan omits any ` +
        `dependents that went before it: to include them, use only --deletion=${wider} with --namespace or a wider --prefix`,
    );
  }
  return versions;
}

function encryptedVersion(
  request: UndoRequest,
  deleted: Deleted,
  spans: ContainerSpans,
  findings: Findings,
): Promise<KeyValue> {
  const began = Math.min(...spans.around(request.scope.root, deleted.kv.key).map(({ first }) => first));
  if (began !== Infinity && began <= deleted.revision)
    return versionBeforeTermination(request, deleted.kv, began, findings);
  findings.hasUncheckedVersions = true;
  return versionBeforeFinalizer(request, deleted, findings);
}

/** For an encrypted object: any update during its container's termination may have set its deletionTimestamp. */
async function versionBeforeTermination(
  { history, scope }: UndoRequest,
  kv: KeyValue,
  began: number,
  findings: Findings,
): Promise<KeyValue> {
  let revision = Math.max(began - 1, kv.createRevision);
  const container = containerAt(scope.root, kv.key);
  if (container !== undefined) {
    const rewound = await revisionBeforeTermination(history, scope.root, container, revision, true);
    if (!rewound.isProven) findings.unproven.push(kv.key);
    if (rewound.revision !== revision) {
      findings.warnings.push(
        `${safeText(containerText(container))} is encrypted and may have been terminating at revision ${revision}, ` +
          `so its own object comes back as it was at revision ${rewound.revision}: check its labels`,
      );
    }
    ({ revision } = rewound);
  }
  return kv.modRevision <= revision ? kv : ((await keyAt(history, kv.key, revision)) ?? kv);
}

/** Some types always have a finalizer, so the version that the API server deleted had a deletionTimestamp. */
async function versionBeforeFinalizer(
  { history, scope }: UndoRequest,
  { kv, isAlone }: Deleted,
  findings: Findings,
): Promise<KeyValue> {
  const hasFinalizer = isStorage(parseKey(kv.key, scope.root)) || containerAt(scope.root, kv.key) !== undefined;
  if (!hasFinalizer || !isAlone || kv.version === 1) return kv;
  const earlier = (await versionIfKept(history, kv.key, kv.modRevision - 1)) ?? kv;
  if (earlier.version > 1) findings.unproven.push(kv.key);
  return earlier;
}

/** Pairs each version with its key's current one, in key order. One read serves many keys that are adjacent or gone. */
async function* withLive(cluster: Cluster, versions: KeyValue[]): AsyncGenerator<[KeyValue, KeyValue | undefined]> {
  versions.sort((a, b) => compareBytes(a.key, b.key));
  for (let at = 0; at < versions.length;) {
    const batch = versions.slice(at, at + LOOKUP_KEYS);
    const range = { key: (batch[0] as KeyValue).key, rangeEnd: successor((batch.at(-1) as KeyValue).key) };
    const page = await cluster.read(range, NOW, LOOKUP_KEYS);
    const end = page[LOOKUP_KEYS - 1]?.key ?? range.rangeEnd;
    const live = new Map(page.map((kv) => [toBinaryString(kv.key), kv]));
    for (const version of batch.filter(({ key }) => compareBytes(key, end) <= 0)) {
      at++;
      yield [version, live.get(toBinaryString(version.key))];
    }
  }
}
