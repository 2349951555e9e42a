/** Warnings of settings that the server accepts, but whose effect an operator is unlikely to intend. */
import { existsSync } from 'node:fs';
import { safeText } from '#core/base/key-text.ts';
import { OPTION_BY_KEY } from '#adapters/config/config-file.ts';
import { isOwnOption } from '#adapters/config/options.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { certificatesIn } from './authority.ts';
import { flatOptions, type Options } from './config-file.ts';
import { readText } from './files.ts';
import { pairOf, type Layout } from './host.ts';

const MILLISECOND_NS = 1e6;
const SECOND_NS = 1e9;
const BYTES_MIN = 16 * 1024;
/** The mode `revision` takes a duration's nanoseconds for revisions. */
const REVISIONS_MAX = SECOND_NS;
const TURNS_ON =
  'root-password-file turns on authentication for the whole cluster. Every client without a user is then denied, ' +
  'including an API server with a valid certificate: see "Turning on authentication" in docs/security.md';
const STAYS_ON =
  'authentication stays on without root-password-file: to turn it off, run `etcdctl auth disable` as root';

/** `given` has the keys of a configuration file. */
export function mistakenValues(given: Options, layout: Layout): string[] {
  const mistakes = [...flatOptions(given)].flatMap(([key, value]) => {
    const { name = '', type } = OPTION_BY_KEY.get(key.replaceAll('.', '/'))?.[1].spec ?? {};
    const isBelow = (limit: number): boolean => typeof value === 'number' && value > 0 && value < limit;
    // etcd's durations are always stored as numbers, and some are rightly a few milliseconds.
    if (type === 'duration' && isBelow(isOwnOption(name) ? SECOND_NS : MILLISECOND_NS))
      return `${name} is ${Number(value)} nanoseconds: give a unit, as in --set ${name}=30s`;
    if (name.endsWith('-bytes') && isBelow(BYTES_MIN)) return `${name} is only ${Number(value)} bytes`;
    if (name === 'unsafe-no-fsync' && value === true) return `with ${name}, a power loss loses acknowledged writes`;
    return name === 'client-cert-allowed-cn' && Array.isArray(value) ? lockOut(value, layout) : [];
  });
  const passwordFile = given['root-password-file'];
  return passwordFile === undefined ? mistakes : [...mistakes, passwordFile ? TURNS_ON : STAYS_ON];
}

function lockOut(allowed: readonly unknown[], layout: Layout): string[] {
  const [own] = certificatesIn(readText(pairOf(layout, 'client').cert) ?? '');
  const name = /^CN=(.*)$/m.exec(own?.subject ?? '')?.[1];
  if (name === undefined || allowed.length === 0 || allowed.includes(name)) return [];
  return [`client-cert-allowed-cn lacks ${safeText(name)}, so the member would reject these commands`];
}

/** For the complete configuration of this machine's member. */
export function mistakesIn({ autoCompaction, clientTls, peerTls }: ServerConfig, layout: Layout): string[] {
  // A pod has its own paths.
  const lists = layout.pod === undefined ? [clientTls?.revoked ?? [], peerTls?.revoked ?? []].flat() : [];
  const mistakes = lists
    .filter(({ path }) => !existsSync(path))
    .map(({ flag, path }) => `the member cannot start without its ${flag}: copy it to ${safeText(path)}`);
  if (autoCompaction?.mode === 'revision' && autoCompaction.retentionRevisions >= REVISIONS_MAX)
    mistakes.push('the mode `revision` would never compact: give auto-compaction-retention a number of revisions');
  return mistakes;
}
