/**
 * Loaded before a quorate that runs from its sources (`node --import …`): it then carries out nearly every write in slices, and gives
 * nearly every revision to watchers in parts, as otherwise only those of very many keys.
 */
import { registerHooks } from 'node:module';

const EDITS: Readonly<Record<string, readonly [string, string]>> = {
  'src/core/apply/write-size.ts': ['LARGE_WRITE_KEYS = 512', 'LARGE_WRITE_KEYS = 0'],
  'src/core/watch/watch-hub.ts': ['revisionEventsMax: 256', 'revisionEventsMax: 1'],
  'src/server/state/apply-loop.ts': ['LARGE_SLICE_MS = 3', 'LARGE_SLICE_MS = 0'],
};

registerHooks({
  load: (url, context, nextLoad) => {
    const loaded = nextLoad(url, context);
    const edit = Object.entries(EDITS).find(([file]) => url.endsWith(`/${file}`))?.[1];
    if (edit === undefined || loaded.source === undefined) return loaded;
    const source = Buffer.from(loaded.source as Uint8Array).toString();
    if (!source.includes(edit[0])) throw new Error(`${url} does not say "${edit[0]}" any more`);
    return { ...loaded, source: source.replace(...edit) };
  },
});
