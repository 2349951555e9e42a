/** Read and write helpers for the object store tests. */
import type { ObjectStore } from '#adapters/backup/object-store.ts';

export const call = { signal: new AbortController().signal };

export async function* chunksOf(...chunks: readonly (string | Uint8Array)[]): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) yield await Promise.resolve(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
}

export async function bytesOf(store: ObjectStore, name: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of store.read(name, call)) chunks.push(chunk);
  return Buffer.concat(chunks);
}

export async function textOf(store: ObjectStore, name: string): Promise<string> {
  return (await bytesOf(store, name)).toString();
}

export async function namesOf(store: ObjectStore): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of store.list('', call)) names.push(name);
  return names;
}
