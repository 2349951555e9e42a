/**
 * The detail pane of one key: its value and its history.
 *
 * Address: `key`, the revision `shown` of an older version, the number `more` of times that the user extended the history,
 * and the parameters of the value and the comparison.
 */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { keyOfText } from '#core/base/key-text.ts';
import { amend, href, visit, type Params } from './address.ts';
import { ChangesView, useChange } from './changes-view.tsx';
import { ChangeBadge, Failure } from './controls.tsx';
import { explain } from './errors.ts';
import { bytes as size, count, duration, NONE, parseCount } from './format.ts';
import { beginHistory, extendHistory, hasMore, type Change, type KeyHistory } from './key-history.ts';
import { isObjectKey, objectFacts, preview } from './kubernetes.ts';
import { useLoad } from './requests.ts';
import { ValueView } from './value-view.tsx';

const PREVIEW_BYTES = 120;
/** A button's label where the history has more, and otherwise why it ends. */
const ENDS: Readonly<Record<KeyHistory['end'], string>> = {
  more: 'Older versions',
  created: 'Show earlier generations',
  earlier: 'Older versions',
  compacted: 'Older versions are compacted.',
  all: 'No older versions since the last compaction.',
};

interface Props {
  /** The key, escaped. The parent mounts a new pane when this or `revision` changes. */
  readonly name: string;
  /** 0 means the current revision. */
  readonly revision: number;
  readonly params: Params;
  /** The address without this pane. */
  readonly closed: string;
}

export function KeyDetail({ name, revision, params, closed }: Props): VNode {
  const key = keyOfText(name);
  const more = parseCount(params['more']) ?? 0;
  const [history, setHistory] = useState<KeyHistory>();
  const loading = useLoad(
    async (api) => {
      let known = history ?? (await beginHistory(api, key, revision));
      for (;;) {
        api.signal.throwIfAborted();
        setHistory(known);
        if (known.steps > more || !hasMore(known)) return true;
        known = await extendHistory(api, key, known);
      }
    },
    [more],
  );
  const older = useChange(key, history, parseCount(params['shown']));
  const shown = params['shown'] === undefined ? history?.current : older.value;
  const pane = useRef<HTMLElement>(null);
  useLayoutEffect(() => pane.current?.focus(), []);
  const isBusy = loading.value === undefined && loading.error === undefined;
  const extend = (steps: number): void =>
    more === steps ? loading.retry() : amend(href('keys', { ...params, more: steps }));
  return (
    <section
      class="card detail-pane"
      aria-label="Key"
      tabIndex={-1}
      ref={pane}
      onKeyDown={(event) => event.key === 'Escape' && visit(closed)}
    >
      <header>
        <h2 class="mono">{name}</h2>
        <a class="button" href={href('watch', { key: name })}>
          Watch
        </a>
        <a class="button" href={closed}>
          Close
        </a>
      </header>
      {history !== undefined && history.current === undefined && (
        <p class="message" role="status">
          There is no such key at this revision.
        </p>
      )}
      <Failure {...older} />
      {shown && <Version change={shown} params={params} />}
      {history && (
        <>
          <h3>History</h3>
          <ChangesView keyBytes={key} history={history} shown={shown} params={params} />
          <HistoryTable changes={history.changes} shown={shown} params={params} />
          <div class="bar">
            {hasMore(history) ? (
              <button aria-disabled={isBusy} onClick={() => extend(history.steps)}>
                {ENDS[history.end]}
              </button>
            ) : (
              <span class="muted">{ENDS[history.end]}</span>
            )}
          </div>
        </>
      )}
      <Failure {...loading} />
    </section>
  );
}

function Version({ change, params }: { readonly change: Change; readonly params: Params }): VNode {
  const { kv, isDelete, readableAt } = change;
  // The object's metadata is optional, so its error is not shown.
  const { value: objects } = useLoad(
    async (api) => (isDelete || !isObjectKey(kv.key) ? undefined : api.objects({ key: kv.key, revision: readableAt })),
    [kv.modRevision],
  );
  const object = objects?.get(kv.key.toBase64());
  const { value: lease = kv.lease.toString(16) } = useLoad(
    async (api) => {
      if (kv.lease === 0n) return 'none';
      const left = await api
        .timeToLive(kv.lease)
        .then((ttl) => (ttl === undefined ? 'gone' : `${duration(ttl)} left`), explain);
      return `${kv.lease.toString(16)}, ${left}`;
    },
    [String(kv.lease)],
  );
  const facts: [string, string][] = [
    [isDelete ? 'Delete revision' : 'Mod revision', count(kv.modRevision)],
    ['Create revision', isDelete ? NONE : count(kv.createRevision)],
    ['Version', isDelete ? NONE : count(kv.version)],
    ['Lease', lease],
  ];
  return (
    <>
      <dl class="facts object">{object && objectFacts(object).map(fact)}</dl>
      <dl class="facts">{facts.map(fact)}</dl>
      {!isDelete &&
        (kv.isSecret ? (
          <p class="note muted">Secret values are not shown.</p>
        ) : (
          <ValueView value={kv.value} params={params} />
        ))}
    </>
  );
}

function fact([name, text]: readonly [string, string]): VNode {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{text}</dd>
    </div>
  );
}

interface TableProps {
  readonly changes: readonly Change[];
  readonly shown: Change | undefined;
  readonly params: Params;
}

function HistoryTable({ changes, shown, params }: TableProps): VNode {
  return (
    <div class="scroll">
      <table class="history">
        <tbody>
          {changes.map(({ kv, isDelete }, at) => {
            // An open comparison follows: it compares this version with the one before it.
            const from = changes[at + 1]?.kv.modRevision;
            const compared = params['to'] !== undefined && from !== undefined && { from, to: kv.modRevision };
            const link = href('keys', { ...params, shown: kv.modRevision, as: undefined, ...compared });
            return (
              <tr key={kv.modRevision} class={kv.modRevision === shown?.kv.modRevision ? 'selected' : undefined}>
                <td class="number">
                  <a href={link}>{count(kv.modRevision)}</a>
                </td>
                <td>
                  <ChangeBadge isDelete={isDelete} />
                </td>
                <td class="number">{!isDelete && !kv.isSecret && size(kv.value.length)}</td>
                <td class="preview mono">{!isDelete && preview(kv, PREVIEW_BYTES)}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}
