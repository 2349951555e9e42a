/** A release to upgrade to: the archive under test, with a later version in its program. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { QUORATE_VERSION } from '#adapters/config/version.ts';

export const NEXT_VERSION: string = QUORATE_VERSION.replace(/\d+$/, (patch) => String(Number(patch) + 1));

/** Creates the archive in `dir`, and returns its name. */
export function packNextRelease(dir: string): string {
  const name = `quorate-${NEXT_VERSION}-linux-${process.arch}`;
  const root = join(dir, name);
  mkdirSync(root, { recursive: true });
  execFileSync('tar', ['-xzf', process.env['QUORATE_ARCHIVE'] ?? '', '--strip-components=1', '-C', root]);
  // As in a real release, the program gets another name, so that the old code cache does not apply.
  const launcher = readFileSync(join(root, 'lib/quorate.mjs'), 'utf8');
  const [program = ''] = /quorate\.program-\w+\.js/.exec(launcher) ?? [];
  const updated = (text: string): string => text.replaceAll(`"${QUORATE_VERSION}"`, `"${NEXT_VERSION}"`);
  writeFileSync(join(root, 'lib/quorate.program-next.js'), updated(readFileSync(join(root, 'lib', program), 'utf8')));
  rmSync(join(root, 'lib', program));
  writeFileSync(join(root, 'lib/quorate.mjs'), updated(launcher).replaceAll(program, 'quorate.program-next.js'));
  execFileSync('tar', ['--use-compress-program=gzip -1', '-cf', `${name}.tar.gz`, name], { cwd: dir });
  rmSync(root, { recursive: true });
  return `${name}.tar.gz`;
}
