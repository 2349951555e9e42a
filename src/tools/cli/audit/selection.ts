/** Reads the options of `quorate audit` that select changes. */
import { compareEnd, intervalOf } from '#core/auth/key-interval.ts';
import { keyOfText } from '#core/base/key-text.ts';
import { inRange, singleKey, withPrefix, type KeyRange } from '../../undo/history.ts';
import { revisionOf } from '../data/backup-commands.ts';
import { BadArguments, pastTimeMs, text, texts, type Args } from '../data/command-parts.ts';
import type { Period } from './plan.ts';
import { KEY_ACTIONS, type AuditEvent } from './trail.ts';

export interface Selection {
  readonly period: Period;
  /** Whether any change of keys, or of users and roles, can match. */
  readonly wantsKeys: boolean;
  readonly wantsAuth: boolean;
  readonly matches: (event: AuditEvent) => boolean;
}

export function selectionOf(args: Args): Selection {
  // An empty value usually comes from an unset shell variable, and must not change what is shown.
  for (const name of ['name', 'prefix', 'exclude', 'by', 'from', 'generation']) {
    if (texts(args, name).includes('')) throw new BadArguments(`${name === 'name' ? 'the key' : `--${name}`} is empty`);
  }
  const keys = (name: string): Uint8Array[] => texts(args, name).map(keyOfText);
  const ranges = [...keys('name').map(singleKey), ...keys('prefix').map(withPrefix)];
  const excluded = keys('exclude').map(withPrefix);
  const [users, actions, only] = [texts(args, 'by'), texts(args, 'action'), text(args, 'only')];
  const isKeyAction = (action: string): boolean => KEY_ACTIONS.some((each) => each === action);
  const wantsKeys = only !== 'auth' && (actions.length === 0 || actions.some(isKeyAction));
  const wantsAuth = only !== 'keys' && (actions.length === 0 || !actions.every(isKeyAction));
  if (!wantsKeys && !wantsAuth) throw new BadArguments(`--only ${only} excludes every --action that was given`);
  const matches = (event: AuditEvent): boolean => {
    const action = event.type === 'key' ? event.action : event.change.action;
    if (!allows(users, (user) => user === event.user) || !allows(actions, (each) => each === action)) return false;
    if (event.type === 'auth') return wantsAuth && allows(ranges, (range) => overlap(range, event.change.range));
    const holdsKey = (range: KeyRange): boolean => inRange(range, event.key);
    return wantsKeys && allows(ranges, holdsKey) && !excluded.some(holdsKey);
  };
  return { period: periodOf(args), wantsKeys, wantsAuth, matches };
}

/** A filter without values allows everything. */
function allows<T>(values: readonly T[], isMatch: (value: T) => boolean): boolean {
  return values.length === 0 || values.some(isMatch);
}

function overlap(one: KeyRange, other: KeyRange | undefined): boolean {
  if (other === undefined) return false;
  const [a, b] = [intervalOf(one.key, one.rangeEnd), intervalOf(other.key, other.rangeEnd)];
  return compareEnd(a.begin, b.end) < 0 && compareEnd(b.begin, a.end) < 0;
}

function periodOf(args: Args): Period {
  const period = {
    sinceMs: 'since' in args ? pastTimeMs(args, 'since') : -Infinity,
    untilMs: 'until' in args ? pastTimeMs(args, 'until') : Infinity,
    firstRevision: 'from-revision' in args ? revisionOf(args, 'from-revision') : -Infinity,
    lastRevision: 'to-revision' in args ? revisionOf(args, 'to-revision') : Infinity,
  };
  if (period.sinceMs > Date.now()) throw new BadArguments('--since is in the future: check the date and the time zone');
  if (period.sinceMs > period.untilMs) throw new BadArguments('--since is later than --until');
  if (period.firstRevision > period.lastRevision) throw new BadArguments('--from-revision is above --to-revision');
  return period;
}
