/** What programs import from a checkout, and what its package.json offers. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { captures, type Checkout } from './checkout.ts';

/** Every export counts, with the members of the interfaces. Before there was a package, programs imported src/embed.ts. */
const PUBLIC_FILES = ['src/public-api.ts', 'src/embed.ts'];
/** By file: the functions that must exist at run time. The last two make the arguments of startServer in src/embed.ts. */
const FUNCTIONS = {
  'src/package.ts': 'startServer',
  'src/embed.ts': 'startServer',
  'src/config/command-line.ts': 'parseCommandLine',
  'src/observability/logger.ts': 'createLogger',
};
/** The other scripts are for contributors. */
const USER_SCRIPTS = ['start', 'cluster', 'build', 'test', 'release'];

export async function exported(checkout: Checkout): Promise<string[]> {
  const exists = (file: string): boolean => existsSync(join(checkout.root, file));
  const manifest = JSON.parse(checkout.text('package.json')) as Record<string, object | undefined>;
  const found = ['bin', 'exports', 'scripts'].flatMap((field) =>
    Object.keys(manifest[field] ?? {})
      .filter((name) => field !== 'scripts' || USER_SCRIPTS.includes(name))
      .map((name) => `package.json ${field} ${name}`),
  );
  for (const file of PUBLIC_FILES.filter(exists)) {
    found.push(...declarations(checkout.text(file)).map((name) => `${file} ${name}`));
  }
  for (const [file, name] of Object.entries(FUNCTIONS)) {
    const module = exists(file) ? await checkout.module<Record<string, unknown>>(file) : {};
    if (typeof module[name] === 'function') found.push(`${file} ${name}()`);
  }
  return found;
}

/** Relies on the formatter's layout. An optional member is also listed with its `?`, because making it required breaks callers. */
function declarations(source: string): string[] {
  const names = captures(source, /^export (?:declare |async )?(?:function|const|class|interface|type) (\w+)/gm);
  const reexported = captures(source, /^export (?:type )?\{([^}]*)\}/gm).flatMap((list) =>
    captures(list, /(\w+)\s*(?:,|$)/g),
  );
  const members = [...source.matchAll(/^export interface (\w+)[^{]*\{$(.*?)^\}/gms)].flatMap(([, name, body = '']) =>
    captures(body, /^ {2}(?:readonly )?(\w+\??)[:(]/gm).flatMap((member) => [
      `${name}.${member}`,
      `${name}.${member.replace('?', '')}`,
    ]),
  );
  return [...names, ...reexported, ...members];
}
