/**
 * The watch page: live events for a key or a prefix.
 *
 * Address: `key`, `prefix` if the key is one, the revision `from` that the user asked for, and `stopped`. The page adds
 * `since`, the revision at which the list begins, so that a reload or a copied link shows the same events.
 */
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { amend, href, visit, type Params } from './address.ts';
import {
  ChangeBadge,
  Check,
  Field,
  firstPrefix,
  Heads,
  INVALID_REVISION,
  Readable,
  Toolbar,
  type PageProps,
} from './controls.tsx';
import { explain, isDenied } from './errors.ts';
import { EventLog, ROWS_MAX, type EventRow } from './event-log.ts';
import { count, counted, parseCount, short } from './format.ts';
import { useCounter, useTask } from './requests.ts';
import { useSession } from './session.ts';

const REDRAWS_PER_SECOND = 5;

export function WatchPage({ params, readable }: PageProps): VNode {
  const { key, prefix, from, since, stopped } = params;
  const start = parseCount(since ?? from);
  const log = useLog(key, prefix !== undefined, start);
  const [attempts, retry] = useCounter();
  const isRunning = log !== undefined && stopped === undefined;
  useTask(
    async (api) => {
      const { hash } = location;
      const noteStart = (): void => {
        // A link changes the address a moment before the view follows.
        if (location.hash === hash) amend(href('watch', { ...params, since: log?.start }));
      };
      if (isRunning) await log.follow(api, noteStart);
    },
    [log, isRunning, attempts],
  );
  const submit = (fields: Params): void => {
    const isSame = (fields['key'] ?? '') === key && fields['prefix'] === prefix && fields['from'] === from;
    visit(href('watch', { key: '', ...fields, since: isSame && since }));
    retry();
  };
  return (
    <main class="watch" tabIndex={-1}>
      <Toolbar onSubmit={submit}>
        <Field label="Key" name="key" value={key ?? firstPrefix(readable)} placeholder="all keys" />
        <Check
          label="all keys that start with it"
          name="prefix"
          isChecked={key === undefined || prefix !== undefined}
        />
        <Field label="From revision" name="from" value={from} placeholder="now" isNumber />
        <button class="primary">Start</button>
        {log && (
          <>
            <button type="button" onClick={() => amend(href('watch', { ...params, stopped: isRunning }))}>
              {isRunning ? 'Stop' : 'Resume'}
            </button>
            <button type="button" onClick={() => amend(href('watch', { ...params, since: log.next || undefined }))}>
              Clear
            </button>
          </>
        )}
        <Readable readable={readable} link={(part) => href('watch', { key: part.key, prefix: part.isPrefix })} />
      </Toolbar>
      <section class="card" aria-label="Events">
        {log === undefined ? (
          <p class={start === undefined ? 'message' : 'note muted'} role="status">
            {start === undefined ? INVALID_REVISION : 'Not started.'}
          </p>
        ) : (
          <Events log={log} isRunning={isRunning} />
        )}
      </section>
    </main>
  );
}

/** The log of the watch that the address names. The session keeps it during a visit to another page. */
function useLog(key: string | undefined, isPrefix: boolean, start: number | undefined): EventLog | undefined {
  const session = useSession();
  if (key === undefined || start === undefined) return undefined;
  const { watched } = session;
  if (watched?.key === key && watched.isPrefix === isPrefix && watched.start === start) return watched;
  session.watched = new EventLog(key, isPrefix, start);
  return session.watched;
}

function Events({ log, isRunning }: { readonly log: EventLog; readonly isRunning: boolean }): VNode {
  // The log changes with every batch, so a timer draws it. These are its counts over the last second.
  const [counts, setCounts] = useState<readonly number[]>([]);
  useTask(
    async (api) => {
      setCounts([]);
      while (isRunning) {
        await api.pause(1000 / REDRAWS_PER_SECOND);
        setCounts((old) => [...old.slice(-REDRAWS_PER_SECOND), log.seen]);
      }
    },
    [log, isRunning],
  );
  const rows = useMemo(() => log.rows.map(rowOf), [log.rows]);
  const { error, gap } = log;
  return (
    <>
      <p class="message" role="alert">
        {isRunning && error !== undefined && `${explain(error)} `}
        {gap &&
          `History was compacted: events up to revision ${count(gap.to)} may be missing, from ${count(gap.from)} on.`}
      </p>
      <p class="note muted" role="status">
        {statusOf(log, isRunning, log.seen - (counts[0] ?? log.seen))}
      </p>
      <table class="events">
        <Heads names={['Revision', '', 'Key', 'Size', 'Value']} numbers={['Revision', 'Size']} />
        <tbody>{rows}</tbody>
      </table>
    </>
  );
}

function statusOf({ seen, next, error, isConnected }: EventLog, isRunning: boolean, perSecond: number): string {
  const events = counted(seen, 'event');
  if (!isRunning || isDenied(error)) return `Stopped after ${events}.`;
  if (!isConnected && error !== undefined)
    return next === 0 ? 'Reconnecting …' : `Reconnecting, to resume at revision ${count(next)} …`;
  if (!isConnected) return 'Starting …';
  return `Watching: ${events}, ${short(perSecond)}/s${seen > ROWS_MAX ? `, the latest ${ROWS_MAX} are shown` : ''}.`;
}

function rowOf({ id, revision, isDelete, key, size, preview }: EventRow): VNode {
  return (
    <tr key={id}>
      <td class="number">{count(revision)}</td>
      <td>
        <ChangeBadge isDelete={isDelete} />
      </td>
      <td class="key mono">{key}</td>
      <td class="number">{size}</td>
      <td class="preview mono">{preview}</td>
    </tr>
  );
}
