/** How each of etcd's flags compares. docs/flags.md prints the notes, and docs/compatibility.md counts the statuses. */
import type { OptionSpec } from '#adapters/config/option-spec.ts';
import type { Entry } from './entry.ts';

/** Why a flag has no effect, or is not offered. */
const FLAG_NOTES: Readonly<Record<string, string>> = {
  'backend-bbolt-freelist-type': 'The database is LMDB.',
  'backend-batch-limit': 'Each commit takes all buffered writes.',
  'memory-mlock': 'The database is memory-mapped; the operating system decides what stays in memory.',
  'disable-log-sampling': 'That limit is a burst of 50 lines, and then 5 per second.',
  'max-snapshots': 'No .snap files are written.',
  'v2-deprecation': 'There is no v2 API.',
  'enable-v2': 'The v2 API, which etcd 3.6 removed.',
  'experimental-enable-v2v3': 'The v2 API, which etcd 3.6 removed.',
  'experimental-wait-cluster-ready-timeout': 'A member starts serving as soon as it is able to.',
  discovery:
    'Discovery through the v2 API, which etcd 3.7 removed. Use `--discovery-srv`, or `--discovery-endpoints` with any etcd or quorate cluster as the registry.',
  'discovery-proxy': 'See `--discovery`.',
  proxy: 'The v2 proxy, which etcd 3.6 removed.',
};

const UNREADABLE_LIST =
  'quorate refuses to start if the CRL is unreadable, because it cannot know which certificates are revoked.';

/** Supported flags that behave differently from etcd. */
const FLAG_DIFFERENCES: Readonly<Record<string, string>> = {
  'quota-backend-bytes':
    "Counts the stored rows, without the index and free space, so the file may exceed it. The NOSPACE alarm clears itself once space is free, so that the cluster does not wait for an operator; `--auto-disarm=false` keeps etcd's behaviour.",
  'force-new-cluster':
    'Refused while another member responds, because two clusters would have the same IDs. Commits the entire log, whereas etcd drops the uncommitted tail. Has no effect if it is still set at the next start, where it would remove the members that have joined since.',
  'max-concurrent-streams':
    'A connection has at most 100,000 open streams, even if the flag is higher. Further calls wait.',
  'log-outputs': '`systemd/journal` writes to stderr, which systemd passes on to the journal without priorities.',
  'cipher-suites': 'RC4 and 3DES suites are accepted with a warning, and stay off.',
  'client-crl-file': UNREADABLE_LIST,
  'peer-crl-file': UNREADABLE_LIST,
};

export function flagEntry({ name, type, support }: OptionSpec): Entry {
  if (support === 'supported' || type === 'ignored') {
    const difference = FLAG_DIFFERENCES[name];
    return { name, status: difference === undefined ? 'works' : 'differs', note: difference ?? '' };
  }
  const label = { noEffect: 'No effect', removed: 'Removed', unsupported: 'Not offered' }[support];
  const note = `**${label}.** ${FLAG_NOTES[name] ?? ''}`.trim();
  return { name, status: support === 'noEffect' ? 'differs' : 'not offered', note };
}
