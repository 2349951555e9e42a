/** Flags of etcd under the names that a release of it knows. */
import { FEATURE_GATES } from '#adapters/config/feature-gates.ts';

const EXPERIMENTAL = '--experimental-';

const FORMER = new Map(
  Object.entries(FEATURE_GATES).flatMap(([gate, spec]) => ('former' in spec ? [[`--${spec.former}`, gate]] : [])),
);

/** Tests name flags as etcd 3.5 does. 3.6 has dropped `experimental-`, or made feature gates of them; 3.7 knows no other names. */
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
