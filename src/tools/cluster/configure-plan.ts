/** The decisions of `configure`. */
import { safeText } from '#core/base/key-text.ts';
import { redactUrlsIn } from '#core/base/redact-url.ts';
import type { ShownSettings } from '../doctor/shown-settings.ts';
import { KEY, QUOTA, valuesOf, whyQuotaTooSmall } from './agreement.ts';
import { flatOptions, unmetKeys, type Options } from './config-file.ts';
import { Refusal } from './steps.ts';
import { votersOf, type ClusterView, type MemberView } from './view.ts';

const GIVE_KEY = "give the cluster's key with --backup-key-file, or with --invitation from a member that has it";

export function changeLines(before: Options, after: Options): string[] {
  const shown = (options: Options, key: string): string => JSON.stringify(flatOptions(options).get(key)) ?? '(default)';
  return [...new Set([...unmetKeys(after, before), ...unmetKeys(before, after)])].map((key) =>
    safeText(redactUrlsIn(`${key}: ${shown(before, key)} -> ${shown(after, key)}`)),
  );
}

/** For a member that gets a backup, and has no key. Only the first such member creates one. */
export function needsNewKey(others: readonly MemberView[] | undefined): boolean {
  const isHidden = ({ state }: MemberView): boolean =>
    state?.settings === undefined || (state.settings['backup-to'] === 'set' && !(KEY in state.settings));
  if (others === undefined || others.some(isHidden))
    throw new Refusal(`not every member shows whether it has a backup key: ${GIVE_KEY}`);
  return valuesOf(others, KEY).length === 0;
}

/** Members differ while a change goes round, so only a change that does harm at once is refused. */
export function checkChange(before: ShownSettings, after: ShownSettings, members: readonly MemberView[]): void {
  const isLowered = before[QUOTA] !== after[QUOTA] && !(Number(after[QUOTA]) > Number(before[QUOTA]));
  const tooSmall = isLowered ? whyQuotaTooSmall(after, members) : undefined;
  if (tooSmall !== undefined) throw new Refusal(`${tooSmall}, and would stop all writes`);
  const keys = [...new Set(valuesOf(members, KEY))].filter((key) => key !== 'plain');
  const key = after[KEY];
  if (key !== undefined && key !== before[KEY] && keys.length > 0 && !keys.includes(key))
    throw new Refusal(`the backup key is ${key} here, but ${keys.join(', ')} in the cluster: ${GIVE_KEY}`);
}

/** Why no wait could make a restart of `self` safe. */
export function whyDowntime(view: ClusterView | undefined, self: MemberView | undefined): string | undefined {
  if (view?.hasQuorum !== true) return 'the cluster shows no quorum';
  return votersOf(view).length <= 2 && self?.isLearner !== true ? 'the cluster has fewer than three voters' : undefined;
}
