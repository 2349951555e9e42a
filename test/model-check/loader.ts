/** Loads the product's source with its private fields readable, so that a state can be hashed, and with a planted bug. */
import { enableCompileCache, registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import { mutated, type SourceMutation } from '../sim/source-mutations.ts';

const SOURCE = new URL('../../src/', import.meta.url).href;
/** A quote precedes the `#` of an import alias. */
const PRIVATE_PREFIX = /(?<!')#(?=[a-zA-Z])/g;

/** Call before the first import from src. `#field` becomes `$field`. */
export function registerLoader(bug: SourceMutation | undefined): void {
  enableCompileCache();
  registerHooks({
    load: (url, context, nextLoad) => {
      const loaded = nextLoad(url, context);
      if (!url.endsWith('.ts') || loaded.source === undefined) return loaded;
      const original = Buffer.from(loaded.source as Uint8Array).toString();
      const source = bug === undefined ? original : mutated(bug, fileURLToPath(url), original);
      return { ...loaded, source: url.startsWith(SOURCE) ? source.replace(PRIVATE_PREFIX, '$$') : source };
    },
  });
}
