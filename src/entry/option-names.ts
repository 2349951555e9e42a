/** Checks the names in startServer()'s options. An ignored `datadir` would give a store that stop() deletes. */
import { nearestName } from '#adapters/config/nearest-name.ts';
import { optionNames } from '#adapters/config/options.ts';
import type { ServerOptions } from './public-api.ts';

const OPTIONS = Object.keys({
  members: true,
  dataDir: true,
  port: true,
  flags: true,
  onLog: true,
} satisfies Record<keyof ServerOptions, true>);

/** Throws for a near miss. Any other unknown name may be the caller's own, and only causes a process warning. */
export function checkOptionNames(options: ServerOptions): void {
  for (const name of Object.keys(options)) {
    if (OPTIONS.includes(name)) continue;
    const meant = meaningOf(name);
    if (meant !== undefined) throw new Error(`startServer() has no option '${name}': use ${meant}, or remove it`);
    process.emitWarning(
      `quorate: startServer() ignores the unknown option '${name}'; its options are ${OPTIONS.join(', ')}`,
      { code: 'QUORATE_UNKNOWN_OPTION' },
    );
  }
}

function meaningOf(name: string): string | undefined {
  const word = plain(name);
  const words = OPTIONS.map(plain);
  // Two edits turn a short word into an unrelated one, such as `port` into `host`.
  const nearest = nearestName(word, words, word.length > 5 ? 2 : 1);
  const option = /^(?:data|dir|directory|data(?:directory|path|folder))$/.test(word)
    ? 'dataDir'
    : OPTIONS[words.indexOf(nearest ?? '')];
  if (option !== undefined) return `'${option}'`;
  const flag = Array.from(optionNames()).find(([each]) => plain(each) === word)?.[0];
  return flag && `flags: { '${flag}': … }`;
}

function plain(name: string): string {
  return name.toLowerCase().replaceAll(/[^a-z0-9]/g, '');
}
