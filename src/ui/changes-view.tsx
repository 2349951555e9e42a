/** Shows what changed in a key between two revisions. Address: `from` and `to`. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { amend, href, visit, type Params } from './address.ts';
import { Failure } from './controls.tsx';
import { count, parseCount } from './format.ts';
import { changeAt, type Change, type KeyHistory } from './key-history.ts';
import { useLoad, type Loaded } from './requests.ts';
import { diffValues, type DiffLine } from './value-diff.ts';

/** More would make the browser unresponsive. */
const LINES_MAX = 2000;
const TAGS = { same: 'span', removed: 'del', added: 'ins', skipped: 'span' } as const;

/** The key's version at `revision`. A link may name one that the history does not list, which is then read. */
export function useChange(key: Uint8Array, history: KeyHistory | undefined, revision = 0): Loaded<Change | undefined> {
  const listed = history?.changes.find(({ kv }) => kv.modRevision === revision);
  const isNeeded = history !== undefined && revision !== 0 && listed === undefined;
  const loaded = useLoad(async (api) => (isNeeded ? changeAt(api, key, revision) : undefined), [isNeeded, revision]);
  return listed === undefined ? loaded : { value: listed, retry: loaded.retry };
}

interface Props {
  readonly keyBytes: Uint8Array;
  readonly history: KeyHistory;
  readonly shown: Change | undefined;
  readonly params: Params;
}

export function ChangesView({ keyBytes, history, shown, params }: Props): VNode | null {
  const { changes } = history;
  const [fromRevision = 0, toRevision = 0] = [parseCount(params['from']), parseCount(params['to'])];
  const from = useChange(keyBytes, history, fromRevision);
  const to = useChange(keyBytes, history, toRevision);
  const isOpen = fromRevision !== 0 && toRevision !== 0;
  if (!isOpen && changes.length < 2) return null;
  const at = Math.max(0, Math.min(changes.indexOf(shown as Change), changes.length - 2));
  const revisionAt = (index: number): number | undefined => (isOpen ? undefined : changes[index]?.kv.modRevision);
  const select = (label: string, name: string, chosen: number): VNode => (
    <label class="field">
      <span>{label}</span>
      <select
        aria-label={`Compare ${name}`}
        value={chosen}
        onChange={({ currentTarget }) => amend(href('keys', { ...params, [name]: currentTarget.value }))}
      >
        {changes.map(({ kv, isDelete }) => (
          <option value={kv.modRevision}>{`${count(kv.modRevision)}${isDelete ? ' (deleted)' : ''}`}</option>
        ))}
        {changes.every(({ kv }) => kv.modRevision !== chosen) && <option value={chosen}>{count(chosen)}</option>}
      </select>
    </label>
  );
  return (
    <div class="changes">
      <button
        class="link"
        aria-expanded={isOpen}
        onClick={() => visit(href('keys', { ...params, from: revisionAt(at + 1), to: revisionAt(at) }))}
      >
        Compare revisions
      </button>
      {isOpen && (
        <>
          <div class="bar">
            {select('From', 'from', fromRevision)}
            {select('To', 'to', toRevision)}
          </div>
          <Failure {...(from.error === undefined ? to : from)} />
          {from.value && to.value && <Difference from={from.value} to={to.value} />}
        </>
      )}
    </div>
  );
}

function Difference({ from, to }: Readonly<Record<'from' | 'to', Change>>): VNode {
  const isSecret = from.kv.isSecret || to.kv.isSecret;
  const lines = useMemo(() => (isSecret ? [] : diffValues(from.kv.value, to.kv.value)), [from, to]);
  const notes = [
    from.isDelete !== to.isDelete && (to.isDelete ? 'The key was deleted.' : 'The key was created.'),
    isSecret && 'Secret values are not compared.',
    lines.length > 0 && summaryOf(lines),
  ].filter(Boolean);
  if (notes.length === 0) notes.push(to.isDelete ? 'The key is absent at both revisions.' : 'The values are equal.');
  if (from.kv.lease !== to.kv.lease) notes.push('The lease differs.');
  return (
    <>
      <p class="note muted">{notes.join(' ')}</p>
      {lines.length > 0 && (
        <div class="diff" tabIndex={0}>
          {lines.slice(0, LINES_MAX).map(({ kind, text }) => {
            const Tag = TAGS[kind];
            return <Tag class={kind === 'skipped' ? 'muted' : undefined}>{text}</Tag>;
          })}
        </div>
      )}
    </>
  );
}

function summaryOf(lines: readonly DiffLine[]): string {
  const total = (wanted: DiffLine['kind']): string => count(lines.filter(({ kind }) => kind === wanted).length);
  const cut = lines.length > LINES_MAX ? ` Only the first ${count(LINES_MAX)} are shown.` : '';
  return `Lines: ${total('removed')} removed, ${total('added')} added.${cut}`;
}
