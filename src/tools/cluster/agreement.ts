/** Compares a member's settings with those of the running cluster. An invitation only says what they once were. */
import { humanSize } from '#core/base/human-size.ts';
import { agreedSettings } from '#adapters/config/agreed-settings.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { ShownSettings } from '../doctor/shown-settings.ts';
import { labelOf, type MemberView } from './view.ts';

export const QUOTA = 'quota-backend-bytes';
export const KEY = 'backup-key-file';

export interface Agreement {
  readonly obstacles: readonly string[];
  readonly warnings: readonly string[];
}

/** What a member with this configuration would show. */
export function settingsToShow(config: ServerConfig, keyId: string): ShownSettings {
  const backup = config.backup === undefined ? { 'backup-to': 'unset' } : { 'backup-to': 'set', [KEY]: keyId };
  return { ...agreedSettings(config), ...backup };
}

/** If the voters disagree, any one's value passes, unless it would stop the writes or end the encryption. */
export function compareSettings(own: ShownSettings, voters: readonly MemberView[]): Agreement {
  const obstacles: string[] = [];
  const warnings: string[] = [];
  for (const [name, value] of Object.entries(own)) {
    const values = valuesOf(voters, name);
    const others = voters.filter((voter) => differingNames(own, voter).includes(name));
    if (others.length === 0) continue;
    const theirs = others.map((voter) => `${voter.state?.settings?.[name]} on ${labelOf(voter)}`).join(', ');
    const difference = `${name} is ${value} here, but ${theirs}`;
    if (!values.includes(value ?? '') || (name === KEY && value === 'plain')) obstacles.push(difference);
    else warnings.push(`the voters disagree: ${difference}`);
  }
  // A cluster that has filled its common quota must still be able to replace a member.
  const isCommonQuota = [...new Set(valuesOf(voters, QUOTA))].join() === own[QUOTA];
  const tooSmall = isCommonQuota ? undefined : whyQuotaTooSmall(own, voters);
  if (tooSmall !== undefined) obstacles.push(tooSmall);
  return { obstacles, warnings: [...warnings, ...hiddenSettings(own, voters)] };
}

/** One member over its quota raises the alarm that stops the writes on all. */
export function whyQuotaTooSmall(own: ShownSettings, members: readonly MemberView[]): string | undefined {
  const bytes = Math.max(0, ...members.map(({ state }) => state?.quotaUsedBytes ?? state?.databaseBytes ?? 0));
  return Number(own[QUOTA]) <= bytes ? `${QUOTA} ${own[QUOTA]} is below the ${humanSize(bytes)} of data` : undefined;
}

export function valuesOf(members: readonly MemberView[], name: string): string[] {
  return members.flatMap(({ state }) => state?.settings?.[name] ?? []);
}

export function differingNames(own: ShownSettings, { state }: MemberView): string[] {
  return Object.keys(own).filter((name) => (state?.settings?.[name] ?? own[name]) !== own[name]);
}

/** One warning for each group of members that cannot show the same settings. */
export function hiddenSettings(own: ShownSettings, members: readonly MemberView[]): string[] {
  const groups = Map.groupBy(members, ({ state }) => {
    const shown = state?.settings;
    if (shown === undefined) return 'any setting';
    const applies = (name: string): boolean => shown['backup-to'] !== 'unset' || !name.startsWith('backup-');
    return Object.keys(own)
      .filter((name) => applies(name) && !(name in shown))
      .join(', ');
  });
  groups.delete('');
  return Array.from(
    groups,
    ([names, group]) => `${group.map(labelOf).join(', ')} cannot show ${names}: compare the configurations yourself`,
  );
}
