/** Bundles run.ts with the sources of the working tree or of a commit. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { build, type Plugin } from 'esbuild';

export const ROOT = join(import.meta.dirname, '../..');
export const CACHE = join(ROOT, '.cache/replay');
export const WORKING_TREE = 'working tree';

/** Returns the bundle's path. It is inside the repository, so that it finds the add-ons. */
export async function bundle(version: string): Promise<string> {
  const name = version === WORKING_TREE ? 'working-tree' : git('rev-parse', '--verify', `${version}^{commit}`);
  const outfile = join(CACHE, `${name}.mjs`);
  await build({
    entryPoints: [join(import.meta.dirname, 'run.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    minifySyntax: true,
    logLevel: 'warning',
    plugins: version === WORKING_TREE ? [] : [sourcesIn(extract(name))],
  });
  return outfile;
}

function extract(commit: string): string {
  const directory = join(CACHE, commit);
  mkdirSync(directory, { recursive: true });
  const archive = join(directory, 'src.tar');
  git('archive', '--output', archive, commit, 'src');
  execFileSync('tar', ['-xf', archive, '-C', directory]);
  return join(directory, 'src');
}

/** Up to release 0.3.0, the subfolders of `core` and `adapters` were directly in `src`. */
function sourcesIn(src: string): Plugin {
  return {
    name: 'sources',
    setup: (bundler) =>
      bundler.onResolve({ filter: /^#/ }, ({ path }) => {
        const file = join(src, path.slice(1));
        return { path: existsSync(file) ? file : join(src, path.slice(path.indexOf('/'))) };
      }),
  };
}

function git(...args: string[]): string {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim();
}
