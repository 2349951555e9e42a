/** Preloaded into scripts/build.ts, which then gets this file for esbuild. EDITED_SOURCES names a JSON file of texts by path. */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import * as esbuild from 'esbuild';

const edited = JSON.parse(readFileSync(process.env['EDITED_SOURCES'] ?? '', 'utf8')) as Record<string, string>;

const plugin: esbuild.Plugin = {
  name: 'edited-sources',
  setup(bundler) {
    for (const [file, contents] of Object.entries(edited))
      bundler.onLoad({ filter: new RegExp(`/${file}$`) }, () => ({ contents, loader: 'ts' }));
  },
};

export function build(options: esbuild.BuildOptions): Promise<esbuild.BuildResult> {
  return esbuild.build({ ...options, plugins: [plugin, ...(options.plugins ?? [])] });
}

registerHooks({
  resolve: (specifier, context, next) =>
    next(
      specifier === 'esbuild' && context.parentURL?.endsWith('/scripts/build.ts') ? import.meta.url : specifier,
      context,
    ),
});
