/**
 * Preload for a quorate process that runs from source (`node --import …`). It lowers the thresholds so that nearly
 * every write is applied in slices and nearly every revision reaches watchers in parts, as only very large ones
 * normally do.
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
    if (!source.includes(edit[0])) throw new Error(`${url} no longer contains "${edit[0]}"`);
    return { ...loaded, source: source.replace(...edit) };
  },
});
