/** Uploads the three-part object `large` to the destination in the first argument. */
import { openObjectStore } from '#adapters/backup/open-store.ts';

const MEGABYTE = new Uint8Array(1024 * 1024);

async function* megabytes(): AsyncGenerator<Uint8Array> {
  for (let i = 0; i < 18; i++) yield await Promise.resolve(MEGABYTE);
}

const store = await openObjectStore(process.argv[2] ?? '');
await store.create('large', megabytes(), { signal: new AbortController().signal });
