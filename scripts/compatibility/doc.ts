/**
 * docs/compatibility.md, from the tables of this folder, the option table, the protocol files and the registered metrics.
 * The page counts every entry, and prints those that differ.
 */
import { isOwnOption, OPTION_GROUPS } from '#adapters/config/options.ts';
import { code, table } from '../generated-page.ts';
import type { Entry } from './entry.ts';
import { flagEntry } from './flag-notes.ts';
import { HTTP_PATHS, type PathProbe } from './http-paths.ts';
import { metricTable } from './metric-table.ts';
import { ETCD_RPCS } from './rpcs.ts';
import { IN_OPERATION } from './operation.ts';
import { DISCOVERY, ON_THE_WIRE, OVER_HTTP } from './wire.ts';
import { ETCDCTL_COMMANDS, ETCDUTL_COMMANDS, ETCD_SUBCOMMANDS, type ToolCommand } from './tool-commands.ts';

const INTRODUCTION = `# Compatibility with etcd

<!-- Generated from the tables in scripts/compatibility by scripts/gen-compatibility-doc.ts. Do not edit. -->

This page lists how quorate differs from etcd 3.5 to 3.7. Tests check its tables against running servers of both. Whatever is not listed **works**: clients see the same behaviour as with etcd.
An entry that **differs** serves the same purpose in another way, or is a flag without effect. The totals omit what only quorate has.
`;

export function compatibilityDoc(): string {
  const flags = OPTION_GROUPS.flatMap(({ options }) => options.filter(({ name }) => !isOwnOption(name)).map(flagEntry));
  const paths = HTTP_PATHS.filter(isOffered).map(pathEntry);
  const metrics = metricTable().filter(({ name }) => !name.startsWith('nodejs_'));
  const [etcdctl, etcdutl] = [commands('etcdctl', ETCDCTL_COMMANDS), commands('etcdutl', ETCDUTL_COMMANDS)];
  const rpcs = ETCD_RPCS.filter(({ note }) => note !== '');
  return [
    INTRODUCTION,
    totals({ RPCs: ETCD_RPCS, 'HTTP paths': paths, Flags: flags, Metrics: metrics, etcdctl, etcdutl }),
    '## In operation\n',
    IN_OPERATION,
    '## RPCs\n',
    'quorate serves all RPCs of the [protocol files](../proto), and adds `quorate.Usage/Report` for `quorate usage`.\n',
    entries('RPC', rpcs),
    '## gRPC on the wire\n',
    ON_THE_WIRE,
    '## HTTP paths\n',
    OVER_HTTP,
    entries('path', paths.filter(isDifference)),
    '## Flags\n',
    '[flags.md](flags.md) describes the differences of each flag. Discovery differs in two ways:\n',
    DISCOVERY,
    '## Metrics\n',
    "Names, types, labels and buckets are etcd's. `nodejs_*` replaces `go_*`; [metrics.md](internals/metrics.md) lists those and quorate's own metrics.\n",
    entries('metric', metrics.filter(isDifference)),
    '## Commands\n',
    'Every `etcdctl` command works. `etcdutl snapshot status` and `restore` work on snapshots of quorate, which has the same commands.\n',
    entries('command', [...etcdctl, ...etcdutl, ...commands('etcd', ETCD_SUBCOMMANDS)].filter(isDifference)),
  ].join('\n');
}

function isDifference({ status }: Entry): boolean {
  return status !== 'works';
}

/** False for a request that both servers reject, which is no entry. */
function isOffered({ status, is, shown, path }: PathProbe): boolean {
  if (is !== undefined || shown !== undefined) return true;
  return (status < 404 || status === 412 || path.startsWith('/members/promote')) && status !== 501;
}

function pathEntry({ method, path, shown = path, is = 'works', note = '' }: PathProbe): Entry {
  return { name: shown.includes(' ') ? shown : `${method} ${shown}`, status: is, note };
}

function commands(tool: string, all: readonly ToolCommand[]): Entry[] {
  return all.map(({ command, status, note = '' }) => ({ name: `${tool} ${command}`, status, note }));
}

function totals(parts: Readonly<Record<string, readonly Entry[]>>): string {
  const statuses = ['works', 'differs', 'not offered'] as const;
  const rows = Object.entries(parts).map(([name, all]) => [
    name,
    ...statuses.map((status) => String(all.filter((entry) => entry.status === status).length)),
  ]);
  return table(['', ...statuses], rows);
}

/** Entries with the same status and note share a row. */
function entries(what: string, all: readonly Entry[]): string {
  const rows = new Map<string, [names: string, status: string, note: string]>();
  for (const { name, status, note } of all) {
    const earlier = rows.get(status + note)?.[0];
    rows.set(status + note, [earlier === undefined ? code(name) : `${earlier}, ${code(name)}`, status, note]);
  }
  return table([what, 'status', 'note'], [...rows.values()]);
}
