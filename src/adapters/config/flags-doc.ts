/** docs/flags.md, from the option table. */
import { variableOf } from './environment.ts';
import { FEATURE_GATES } from './feature-gates.ts';
import type { OptionGroup, OptionSpec, Support } from './option-spec.ts';
import { OPTION_GROUPS } from './options.ts';

const STATUS: Readonly<Record<Support, string>> = {
  supported: 'yes',
  noEffect: 'no effect',
  unsupported: 'not yet',
  removed: 'removed',
};

const INTRODUCTION = `# Flags

Generated from the option table (src/adapters/config/options.ts) by scripts/gen-flags-doc.ts; do not edit.

quorate takes etcd's flags under etcd's names, with etcd's defaults and rules. The few that etcd does not have are under
[quorate's own](#quorates-own).

- \`--name=value\`, \`--name value\` or \`-name value\`; a boolean also bare. Given twice, the last one wins, but feature gates add up. Anything that is not a
  flag is an error.
- An option that is set under both its present and its former \`experimental-\` name takes the value of the former name, with a warning.
- Each flag has a variable, \`${variableOf('data-dir')}\` for \`--data-dir\`. A flag and its variable both set is an error, even
  if they say the same. Unknown \`ETCD_\` variables are warned about.
- \`--config-file\` (or \`${variableOf('config-file')}\`) names a YAML or JSON file; all other flags and variables are then ignored.
  Its keys are the flags' names, or those in the column *file* (a dot: inside that object). There, durations are whole
  nanoseconds (quorate's own also take \`30d\` or \`5s\`), lists are lists, and unknown keys are warned about and do nothing. An empty file gets a warning too.
- Durations on the command line are written as in Go: \`300ms\`, \`1h30m\`, \`2.5s\`; days (\`7d\`) are accepted too. Whole numbers may be written with 0x, 0o, 0b
  and underscores.

The column *here*: **yes** does what etcd does. **no effect** is accepted, and a non-default value is logged once as
without effect. **not yet**: a non-default value fails startup with an error that names the flag; **removed**: likewise, for
flags that etcd 3.7 has removed. In a variable or a file, a removed option only causes a warning; \`discovery\` is still an error if a
member without data has no other way to find its peers.
`;

const VARIABLES = `## Other environment variables

These have no flag, and also apply with a configuration file.

| variable | default | meaning |
| --- | --- | --- |
| \`QUORATE_TRANSPORT\` | \`h2\` | The gRPC transport of the client port. \`grpc-js\` is a slower fallback ([ADR 3](adr/0003-transport-and-metrics.md)). |
| \`QUORATE_MAP_GIB\` | 64, or what fits | The address space reserved for the database, from 1 to 1024 GiB. It does not limit the database. Lower it in an emulator that cannot map the default. |
| \`QUORATE_NOHUP\` | set under \`nohup\` | If not empty, SIGHUP is ignored; otherwise it stops the server. Set it yourself if you run \`quorate.mjs\` directly, because Node undoes \`nohup\`. |
| \`UV_THREADPOOL_SIZE\` | 8 | Node's threads for file operations and DNS lookups ([ADR 1](adr/0001-wal-sync.md#consequences)). |

[object-stores.md](object-stores.md#settings) has the \`AWS_\` and proxy variables of the backup, and
[commands.md](commands.md#connecting) the \`ETCDCTL_\` variables of the commands.
`;

export function flagsDoc(): string {
  return [INTRODUCTION, ...OPTION_GROUPS.map(groupDoc), gatesDoc(), VARIABLES].join('\n');
}

function groupDoc({ title, options }: OptionGroup): string {
  const rows = options.map((spec) =>
    row([`\`${spec.name}\``, shown(spec.default), STATUS[spec.support], fileKey(spec), help(spec)]),
  );
  return [
    `## ${title}\n`,
    row(['flag', 'default', 'here', 'file', 'meaning']),
    row(Array(5).fill('---')),
    ...rows,
    '',
  ].join('\n');
}

function gatesDoc(): string {
  const rows = Object.entries(FEATURE_GATES).map(([name, gate]) =>
    row([`\`${name}\``, String(gate.default), gate.stage, STATUS[gate.support]]),
  );
  return ['## Feature gates\n', row(['gate', 'default', 'stage', 'here']), row(Array(4).fill('---')), ...rows, ''].join(
    '\n',
  );
}

function fileKey({ name, fileKey = name }: OptionSpec): string {
  if (fileKey === name) return '';
  return fileKey === null ? 'none' : `\`${fileKey.replaceAll('/', '.')}\``;
}

function help(spec: OptionSpec): string {
  if (spec.former === undefined) return spec.help;
  return `${spec.help} Formerly ${spec.former.map((name) => `\`${name}\``).join(', ')}.`;
}

function shown(text: string): string {
  return text === '' ? '' : `\`${text}\``;
}

function row(cells: readonly string[]): string {
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
}
