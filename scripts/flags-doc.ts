/** docs/flags.md, from the option table and the notes on etcd's flags. */
import { FEATURE_GATES } from '#adapters/config/feature-gates.ts';
import type { OptionGroup, OptionSpec } from '#adapters/config/option-spec.ts';
import { OPTION_GROUPS } from '#adapters/config/options.ts';
import { flagEntry } from './compatibility/flag-notes.ts';
import { code, table } from './generated-page.ts';

const INTRODUCTION = `# Flags

<!-- Generated from src/adapters/config/options.ts by scripts/gen-flags-doc.ts. Do not edit. -->

quorate takes the flags of etcd 3.5 to 3.7, with etcd's defaults and behaviour unless the column *compared with etcd* says otherwise.
A flag with **no effect** is accepted, and a non-default value is logged once. The flags that etcd lacks are under [quorate's own](#quorates-own) and [Backups](#backups).

- Write \`--name=value\`, \`--name value\` or \`-name value\`; a boolean needs no value. Of a repeated flag the last one wins, but feature gates add up.
- Each flag has a variable, such as \`ETCD_DATA_DIR\` for \`--data-dir\`. Setting both is an error, even with the same value. An unknown \`ETCD_\` variable causes a warning.
- Durations are written as \`300ms\`, \`1h30m\` or \`7d\`. Integers may have underscores, and the prefixes \`0x\`, \`0o\` and \`0b\`.
- A former \`experimental-\` name still works, with a warning. If both names are set, the former one wins.
- An empty URL flag means no URLs, whereas etcd keeps the default. An empty variable or file key keeps the default in both.
- Unlike in etcd, user info, a query, a fragment or an empty port is an error in an advertised URL, \`--initial-cluster\` and \`--cors\`, and causes a warning in a listen URL. An IPv6 zone must be an interface's name, not its number.

## The configuration file

\`--config-file\` (or \`ETCD_CONFIG_FILE\`) names a YAML or JSON file. As in etcd, etcd's flags and variables are then ignored. One of quorate's own fails the start, unless the file agrees; \`--container-defaults\` is ignored. The shipped unit reads
\`/etc/quorate/quorate.yaml\` ([example](../deploy/systemd/quorate.yaml)); restart the member after a change.

\`\`\`yaml
backup-keep: 30d
watch-progress-notify-interval: 5000000000 # 5 s
prefix-quota: [/registry/events/=1GiB]
client-transport-security:
  client-cert-auth: true
\`\`\`

- A key is the flag's name, unless the column *key in a file* names another. A dot there means nesting, and "none" that a file cannot set the option. etcd ignores \`crl-file\` and \`peer-transport\`.
- **A duration without a unit counts nanoseconds.** etcd's keys accept only that form, as in etcd. quorate's own also accept \`30d\` or \`5s\`. \`auto-compaction-retention\` is always text.
- Lists are YAML lists, but URLs and feature gates are comma-separated text.
- An unknown key or an empty file causes a warning.
`;

const PREFIX_QUOTAS = `### Rules of prefix quotas

[Emergencies](full-store.md#prefix-quotas) shows how to set one.

- The units of \`--prefix-quota\` are \`keys\`, \`B\`, \`kB\` to \`TB\`, and \`KiB\` to \`TiB\`. Every limit that covers a key applies.
- A txn is rejected only if the branch that it takes would create a key under a full prefix. The gRPC code is \`FailedPrecondition\`, which etcd's client does not retry. No alarm is raised.
- A prefix can overshoot its limit by the requests in flight, by updates that make values larger, and while the member counts its keys after a start.
- \`--tenant-quota\` takes the same units. A tenant is the prefix and the next path segment, with its slash. A \`--prefix-quota\` on exactly that tenant replaces its limit of the same unit.
- A prefix has at most 4,096 tenants, with names of at most 512 bytes. The keys of a further one are rejected. A deleted tenant counts until its history is compacted.
- A tenant at its limit can still start its API server: up to 64 keys of at most 4 KiB pass under each of \`masterleases/\` and \`leases/kube-system/apiserver-\`. These paths must
  directly follow a \`--kubernetes-prefix\`, or a tenant or the prefix of a \`--prefix-quota\` outside of those. A limit of 0 exempts nothing.
- A quota that covers no key is named by \`quorate usage\`, and logged once if the store has other keys.
- \`--kubernetes-prefix\` replaces its default, and changes the \`prefix\` labels of the metrics. OpenShift needs \`/kubernetes.io\` and \`/openshift.io\`.

### Rules of a shortage

The store is short of space when less than 10% is free, by \`--quota-backend-bytes\` or by its volume. The database file's free pages count as free.

- The *excess* of a limited prefix is its history, plus its live bytes beyond its limit in bytes. With only a limit in keys, all live bytes count. A key belongs to its innermost limited prefix.
- In a shortage, a prefix whose excess exceeds the free space rejects puts with \`prefix quota exceeded\`, until space is freed: by a compaction, and for live bytes by deletes before it. A member counts a put once per member, because all may admit one at once. Keys without a limit can still raise NOSPACE.
- Deletes pass. Two kinds of single puts pass too, each up to an eighth of the free space, per prefix, member and compaction: keys of at most 4 KiB under \`leases/\` and \`masterleases/\`, and updates of an object with a \`deletionTimestamp\`. An encrypted object does not show that field.
- With \`--early-compaction\`, the leader compacts once less than 15% is free. It picks the oldest revision that frees a quarter of the store, or else the newest that is five minutes old. It does nothing if that would add less than a quarter to the free space.
  Its warning names the revisions that it gave up, and \`quorate_early_compactions_total\` counts it. After a start or an installed snapshot, a member first waits five minutes.
- The same rule shares leases and watches among users other than root. Within the last 10% of their [limits](limits.md), a user who holds more than is left gets \`too many requests\`. Leases also count against a shortage of space.
  A lease's user is not stored, so a member counts only the grants in its log since its start or its last installed snapshot.
`;

const REMOVED = `A non-default value of a **removed** flag fails the start. In a variable or a file it only causes a warning, but \`discovery\` remains an error if a
member without data has no other way to find its peers.
`;

/** Text that follows a group's table, by the group's title. */
const GROUP_NOTES: Readonly<Record<string, string>> = { "quorate's own": PREFIX_QUOTAS, 'Removed from etcd': REMOVED };

const VARIABLES = `## Other environment variables

These have no flag, and also apply with a configuration file.

| variable | default | meaning |
| --- | --- | --- |
| \`QUORATE_TRANSPORT\` | \`h2\` | The gRPC transport of the client port. \`grpc-js\` is a slower fallback ([ADR 3](internals/adr/0003-transport-and-metrics.md)). |
| \`QUORATE_POISON_BUFFERS\` | | For tests: if not empty, reused buffers are overwritten after each use. |
| \`QUORATE_CHECK_POOL\` | | For tests: if not empty, the memory pool asserts its invariants. |
| \`QUORATE_MAP_GIB\` | 64, or what fits | The address space reserved for the database, from 1 to 1024 GiB. It does not limit the database. Lower it in an emulator that cannot map the default. |
| \`QUORATE_RUN_AS\` | the path that was run | The first word of the server's command line in \`ps\`, on Linux. Link the program as \`etcd\` for tools that look for that name, such as kube-bench. |
| \`QUORATE_NOHUP\` | set under \`nohup\` | If not empty, SIGHUP is ignored; otherwise it stops the server. Set it yourself if you run \`quorate.mjs\` directly, because Node undoes \`nohup\`. |
| \`QUORATE_KUBERNETES_DIR\` | \`/etc/kubernetes\` | Where the commands look for [kubeadm's files](kubernetes.md#kubeadm). They expect \`var\` beside its parent. |
| \`UV_THREADPOOL_SIZE\` | 8 | Node's threads for file operations and DNS lookups ([ADR 1](internals/adr/0001-wal-sync.md#consequences)). |

The backup reads [\`AWS_\` and proxy variables](object-stores.md#settings), and the commands read [\`ETCDCTL_\` variables](command-reference.md#connecting).
`;

export function flagsDoc(): string {
  return [INTRODUCTION, ...OPTION_GROUPS.map(groupDoc), gatesDoc(), VARIABLES].join('\n');
}

function groupDoc({ title, options }: OptionGroup): string {
  if (options.every(({ type }) => type === 'ignored')) {
    return `## ${title}\n\nAs in etcd, these obsolete flags are accepted and do nothing: ${options.map(({ name }) => code(name)).join(', ')}.\n`;
  }
  const rows = options.map((spec) => [
    code(spec.name),
    code(spec.default),
    meaning(spec),
    flagEntry(spec).note,
    fileKey(spec),
  ]);
  const head = ['flag', 'default', 'meaning', 'compared with etcd', 'key in a file'];
  return [`## ${title}\n`, table(head, rows), GROUP_NOTES[title] ?? ''].join('\n');
}

function gatesDoc(): string {
  const rows = Object.entries(FEATURE_GATES).map(([name, gate]) => [
    code(name),
    code(String(gate.default)),
    gate.stage,
    gate.support === 'noEffect' ? '**No effect.**' : '',
  ]);
  return `## Feature gates\n\n${table(['gate', 'default', 'stage', 'compared with etcd'], rows)}`;
}

function fileKey({ name, fileKey = name }: OptionSpec): string {
  if (fileKey === name) return '';
  return fileKey === null ? 'none' : code(fileKey.replaceAll('/', '.'));
}

/** The text of --help, with its flags as code and its pages as links. */
function meaning({ help, former }: OptionSpec): string {
  const text = help.replaceAll(/--[a-z-]+/g, '`$&`').replaceAll(/docs\/([a-z-]+\.md)/g, '[$1]($1)');
  return former === undefined ? text : `${text} Formerly ${former.map(code).join(', ')}.`;
}
