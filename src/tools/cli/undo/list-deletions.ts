/** `quorate undo` without a revision: the list of deletions. */
import { equalBytes, fromBinaryString } from '#core/base/bytes.ts';
import { keyText, safeText } from '#core/base/key-text.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { Roots } from '#core/kubernetes/roots.ts';
import { containerText, DEFINITIONS } from '../../undo/containers.ts';
import type { DeleteEvent } from '../../undo/delete-event.ts';
import { BULK_KEYS_MIN, findDeletions, isBulk, type Found } from '../../undo/deletions.ts';
import { parentOf, type Deletion } from '../../undo/grouping.ts';
import type { History } from '../../undo/history.ts';
import { isEverything } from '../../undo/scope.ts';
import { chooseGeneration, type UndoContext } from './plan-source.ts';
import { LIVE, snapshotPath, withBackup, withSnapshot } from './sources.ts';
import { rootText, selectionWords } from './undo-options.ts';
import { columns, isJson, shellText, timeText } from './undo-text.ts';

/** What `-w json` prints. All texts are safe to print. */
export interface DeletionList {
  readonly source: string;
  readonly firstRevision: number;
  readonly lastRevision: number;
  /** Oldest first. */
  readonly deletions: readonly Row[];
  /** The numbers of deletions that are not listed. */
  readonly omitted: { readonly older: number; readonly small: number };
  /** The number of deletes before `firstRevision` that did not fit in memory. */
  readonly droppedDeletes: number;
  /** With --etcd-prefix: the other prefixes that have deletions. */
  readonly otherPrefixes: readonly string[];
  /** The objects that a finalizer holds, and whose deletion did not begin in the searched revisions. */
  readonly heldEarlier: readonly string[];
  /** With --prefix or --namespace: the number of objects that cannot be checked for a finalizer. */
  readonly encryptedObjects: number;
}

interface Row {
  readonly began: string | undefined;
  readonly keys: number;
  readonly firstRevision: number;
  readonly lastRevision: number;
  /** The arguments that undo it. */
  readonly options: readonly string[];
  /** By resource type, or else by parent path. The largest comes first. */
  readonly contents: readonly { readonly name: string; readonly keys: number; readonly examples: readonly string[] }[];
  readonly notes: readonly string[];
}

const WIDTHS = [20, 8, 22];
const INDENT = '    ';
const EXAMPLES = 3;
const CONTENT_LINES = 4;

export function listDeletions(context: UndoContext): Promise<string> {
  const { args, cluster, options } = context;
  const search = async (history: History, source: string, further: string): Promise<string> => {
    const found = await findDeletions({ cluster, history, keys: options.keys, roots: new Roots(options.root) });
    const list = listOf(context, found, source);
    return isJson(args) ? JSON.stringify(list) : [...listLines(list, isEverything(options.keys)), further].join('\n');
  };
  if (!('from' in args)) return search(cluster, LIVE, '--from URL searches the backup, which reaches further back.');
  const path = snapshotPath(args);
  if (path !== undefined) {
    const further = 'With --prefix or --namespace, undo plans to restore what was deleted after the snapshot.';
    return withSnapshot(path, (snapshot, source) => search(snapshot, source, further));
  }
  return withBackup(
    context,
    (store) => chooseGeneration(context, store),
    (backup, { text: name }) => search(backup, `backup generation ${name}`, '--since searches further back.'),
  );
}

function listOf({ args, options }: UndoContext, found: Found, source: string): DeletionList {
  const { deletions, span, heldEarlier } = found;
  const otherRoot = ({ root }: Deletion): string | undefined =>
    'etcd-prefix' in args && root !== undefined && !equalBytes(root, options.root) ? rootText(root) : undefined;
  const own = deletions.filter((deletion) => otherRoot(deletion) === undefined);
  const notable = isEverything(options.keys) ? own.filter(isBulk) : own;
  // Small deletions must not push a large one off the list.
  const ranked = [...notable.filter((deletion) => !isBulk(deletion)), ...notable.filter(isBulk)];
  const listed = new Set(ranked.slice(-options.rowsMax));
  return {
    source,
    firstRevision: span.first,
    lastRevision: span.last,
    deletions: notable
      .filter((deletion) => listed.has(deletion))
      .map((deletion) => rowOf(deletion, options.keys.prefix)),
    omitted: { older: notable.length - listed.size, small: own.length - notable.length },
    droppedDeletes: found.dropped,
    otherPrefixes: [...new Set(deletions.flatMap((deletion) => otherRoot(deletion) ?? []))],
    heldEarlier: heldEarlier.map(keyText),
    encryptedObjects: found.opaqueObjects,
  };
}

function rowOf(deletion: Deletion, searchedPrefix: Uint8Array): Row {
  const { root, selector, termination, dependents = [] } = deletion;
  const mayHaveUnseenDependents = root !== undefined && searchedPrefix.length > root.length;
  const events = [...deletion.events, ...dependents].sort((a, b) => a.revision - b.revision);
  const contents = Array.from(
    Map.groupBy(events, (event) => describe(event).type),
    ([name, group]) => ({
      name,
      keys: group.length,
      examples: group.slice(0, EXAMPLES).map((event) => describe(event).name),
    }),
  );
  return {
    began: timeText((termination ?? events[0])?.timeMs),
    keys: events.length,
    firstRevision: selector.first,
    lastRevision: events.at(-1)?.revision ?? selector.first,
    options: selectionWords({ ...deletion, withDependents: dependents.length > 0 || mayHaveUnseenDependents }),
    contents: contents.sort((a, b) => b.keys - a.keys),
    notes: [...notesOf(deletion)],
  };
}

function describe({ key, root }: DeleteEvent): { type: string; name: string } {
  const object = root && parseKey(fromBinaryString(key), root);
  if (object !== undefined) {
    const { resource, namespace, name } = object;
    return { type: safeText(resource), name: safeText(namespace === '' ? name : `${namespace}/${name}`) };
  }
  const parent = parentOf(key);
  return {
    type: keyText(fromBinaryString(parent)) || 'keys',
    name: keyText(fromBinaryString(key.slice(parent.length))),
  };
}

function* notesOf({ termination, events }: Deletion): Generator<string> {
  if (termination?.container.resource === DEFINITIONS)
    yield `${safeText(containerText(termination.container))} with its objects`;
  if (termination?.last === Infinity) yield 'still terminating';
  if (termination?.first === 0) yield 'began before the searched revisions: undoing it needs an older history';
  const held = events.filter(({ isHeld }) => isHeld).length;
  if (held > 0) yield `${held} still held by a finalizer: --revert-modified takes that back`;
}

function* listLines(list: DeletionList, isWholeStore: boolean): Generator<string> {
  const { deletions, omitted, otherPrefixes, heldEarlier } = list;
  const searched = `revisions ${list.firstRevision} to ${list.lastRevision} of ${list.source}`;
  const title = isWholeStore ? 'Bulk deletions' : 'Deletions';
  if (deletions.length === 0) yield `No ${title.toLowerCase()} in ${searched}.`;
  else yield* [`${title} in ${searched}:`, columns(['BEGAN', 'KEYS', 'REVISIONS', 'UNDO WITH'], WIDTHS)];
  for (const row of deletions) yield* rowLines(row);
  if (deletions.length > 1) yield 'To undo several rows, begin with the last.';
  if (omitted.older > 0)
    yield `The list is cut off: --limit=${deletions.length + omitted.older} shows ${omitted.older} more.`;
  if (list.droppedDeletes > 0)
    yield `The list is cut off: it omits ${list.droppedDeletes} deletes up to revision ${list.firstRevision - 1}. Narrow it with --prefix.`;
  if (list.encryptedObjects > 0)
    yield 'Encrypted objects that only a finalizer holds are not listed: check them with kubectl.';
  if (omitted.small > 0)
    yield `Deletions of fewer than ${BULK_KEYS_MIN} keys or of short-lived objects: ${omitted.small}.`;
  if (isWholeStore)
    yield '--prefix or --namespace also lists small deletions, and readable objects that only a finalizer holds.';
  for (const prefix of otherPrefixes) yield `There are also deletions under ${shellText([`--etcd-prefix=${prefix}`])}.`;
  if (heldEarlier.length > 0)
    yield `Held by a finalizer, but not deleted in these revisions: ${some(heldEarlier.slice(0, EXAMPLES), heldEarlier.length)}`;
}

function* rowLines({
  began = '-',
  keys,
  firstRevision,
  lastRevision,
  options,
  contents,
  notes,
}: Row): Generator<string> {
  yield columns([began, String(keys), `${firstRevision}-${lastRevision}`, shellText(options)], WIDTHS);
  for (const note of notes) yield INDENT + note;
  for (const part of contents.slice(0, CONTENT_LINES))
    yield `${INDENT}${part.keys} ${part.name}: ${some(part.examples, part.keys)}`;
  const rest = contents.slice(CONTENT_LINES).map((part) => `${part.keys} ${part.name}`);
  if (rest.length > 0) yield INDENT + some(rest.slice(0, 2 * CONTENT_LINES), rest.length);
}

function some(examples: readonly string[], total: number): string {
  return `${examples.join(', ')}${total > examples.length ? ', …' : ''}`;
}
