/** The lines that `quorate audit` prints. They never hold a value or a password hash, because no event does. */
import type { AuthAction } from '#core/ports/auth-change.ts';
import { EMPTY, equalBytes, prefixEnd } from '#core/base/bytes.ts';
import { keyText, safeText } from '#core/base/key-text.ts';
import { gapText } from '#adapters/backup/gaps.ts';
import type { KeyRange } from '../../undo/history.ts';
import { columns, leaseEnd, timeText } from '../undo/undo-text.ts';
import type { AuditEvent, KEY_ACTIONS, Missing } from './trail.ts';

/** A line of `-w json`. Keys are written as in `usage`. */
export interface ChangeRecord {
  readonly type: 'key' | 'auth';
  readonly revision: number;
  /** When the backup recorded the change. */
  readonly time: string;
  /** Who made it; null while authentication was off. */
  readonly user: string | null;
  readonly action: (typeof KEY_ACTIONS)[number] | AuthAction;
  /** The changed key, or the range of a permission. */
  readonly key?: string;
  readonly rangeEnd?: string;
  /** For a key that ended with its lease, whose ID is hexadecimal. */
  readonly cause?: string;
  readonly lease?: string;
  /** The user and the role that were changed. */
  readonly targetUser?: string | undefined;
  readonly role?: string | undefined;
  readonly permission?: string | undefined;
}

/** The last line of `-w json`. */
export interface Summary {
  readonly type: 'summary';
  readonly changes: number;
  /** What was replayed: the changes after the first state, up to the second. */
  readonly after: { readonly revision: number; readonly time: string };
  readonly through: { readonly revision: number; readonly time: string };
  readonly generations: readonly string[];
  readonly missing: readonly Missing[];
}

const WIDTHS = [10, 20, 16, 18];
export const HEAD = columns(['REVISION', 'BACKED UP', 'USER', 'ACTION', 'OBJECT'], WIDTHS);

export function recordOf(event: AuditEvent): ChangeRecord {
  const { type, revision, timeMs, user, revokedLease } = event;
  const common = { type, revision, time: new Date(timeMs).toISOString(), user: user === '' ? null : user };
  if (event.type === 'key') {
    const ended = revokedLease !== undefined && { cause: leaseEnd(event), lease: revokedLease.toString(16) };
    return { ...common, action: event.action, key: keyText(event.key), ...ended };
  }
  const { action, user: targetUser, role, permission, range } = event.change;
  const keys = range && { key: keyText(range.key), rangeEnd: keyText(range.rangeEnd) };
  return { ...common, action, targetUser, role, permission, ...keys };
}

export function rowOf(event: AuditEvent): string {
  const { revision, timeMs, user, revokedLease } = event;
  const row = (action: string, object: string): string =>
    columns([String(revision), timeText(timeMs) ?? '-', safeText(user) || '-', action, object], WIDTHS);
  if (event.type === 'key') return row(revokedLease === undefined ? event.action : leaseEnd(event), keyText(event.key));
  const { action, user: target, role, permission, range } = event.change;
  const parts = [
    target === undefined ? [] : `user ${safeText(target)}`,
    role === undefined ? [] : `role ${safeText(role)}`,
    permission ?? [],
    range === undefined ? [] : rangeText(range),
  ];
  return row(action, parts.flat().join(', '));
}

function rangeText({ key, rangeEnd }: KeyRange): string {
  if (rangeEnd.length === 0) return `key ${keyText(key)}`;
  if (equalBytes(rangeEnd, prefixEnd(key) ?? EMPTY)) return `prefix ${keyText(key)}`;
  return `keys from ${keyText(key)}${equalBytes(rangeEnd, Uint8Array.of(0)) ? '' : ` to before ${keyText(rangeEnd)}`}`;
}

export function summaryText({ changes, after, through, generations }: Summary): string {
  const found = changes === 1 ? '1 change' : `${changes} changes`;
  const searched = `after revision ${after.revision} of ${after.time}, up to revision ${through.revision} of ${through.time}`;
  return `${found}. Searched ${generations.join(' and ')} ${searched}.`;
}

export function missingText({ firstRevision: first, lastRevision: last, auth, cause }: Missing): string {
  if (last === Infinity) return `any change from revision ${first} on (${cause})`;
  if (first > last) return `changes of users or roles at revision ${last} (${cause})`;
  return `${gapText({ first, last })}${auth ? ', and any change of users or roles among them' : ''} (${cause})`;
}
