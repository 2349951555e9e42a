/** Translates flags to the names that the installed etcd release accepts. */
import { FEATURE_GATES } from '#adapters/config/feature-gates.ts';

const EXPERIMENTAL = '--experimental-';

const FORMER = new Map(
  Object.entries(FEATURE_GATES).flatMap(([gate, spec]) => ('former' in spec ? [[`--${spec.former}`, gate]] : [])),
);

/**
 * Tests use the flag names of etcd 3.5. etcd 3.6 drops the `experimental-` prefix or uses a feature gate instead, and
 * 3.7 accepts only the new names.
 */
export function currentFlags(flags: readonly string[]): string[] {
  const gates: string[] = [];
  const others: string[] = [];
  for (const flag of flags) {
    const [name = '', value = 'true'] = flag.split('=');
    const gate = FORMER.get(name);
    if (gate !== undefined) gates.push(`${gate}=${value}`);
    else others.push(name.startsWith(EXPERIMENTAL) ? `--${flag.slice(EXPERIMENTAL.length)}` : flag);
  }
  return gates.length === 0 ? others : [...others, `--feature-gates=${gates.join(',')}`];
}
