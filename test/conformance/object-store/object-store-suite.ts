/** What every place for backups has to do, whatever it is. */
import { randomBytes } from 'node:crypto';
import { afterEach, describe, expect, test } from 'vitest';
import { ObjectMissing, type ObjectStore } from '#adapters/backup/object-store.ts';
import { bytesOf, call, chunksOf, textOf } from './objects.ts';

/** `open`: a store in a place of its own, which is empty; called again with `again`, another one in the same place. */
export interface ObjectStorePlace {
  open(): Promise<ObjectStore>;
  remove(): Promise<void>;
}

export function objectStoreSuite(name: string, makePlace: () => Promise<ObjectStorePlace>): void {
  describe(`object store: ${name}`, () => {
    const opened: ObjectStore[] = [];
    const places: ObjectStorePlace[] = [];
    const emptyPlace = async (): Promise<ObjectStorePlace> => {
      const place = await makePlace();
      places.push(place);
      return place;
    };
    const openAt = async (place: ObjectStorePlace): Promise<ObjectStore> => {
      const store = await place.open();
      opened.push(store);
      return store;
    };
    const openNew = async (): Promise<ObjectStore> => openAt(await emptyPlace());
    afterEach(async () => {
      for (const store of opened.splice(0)) await store.close();
      for (const place of places.splice(0)) await place.remove();
    });

    test('an object is read as it was written, by others too', async () => {
      const place = await emptyPlace();
      const store = await openAt(place);
      expect(await store.create('a/b', chunksOf('hello ', 'world'), call)).toBe(true);
      expect(await textOf(store, 'a/b')).toBe('hello world');
      expect(await textOf(await openAt(place), 'a/b')).toBe('hello world');
    });

    test('an empty object', async () => {
      const store = await openNew();
      expect(await store.create('empty', chunksOf(), call)).toBe(true);
      expect(await textOf(store, 'empty')).toBe('');
      expect(await listed(store, '')).toEqual(['empty 0']);
    });

    test('an object of many megabytes, in chunks of all sizes', async () => {
      const store = await openNew();
      const bytes = randomBytes(21 * 1024 * 1024);
      const cuts = [0, 1, 1000, 70_000, 9_000_000, 9_000_001, bytes.length];
      const chunks = cuts.slice(1).map((end, i) => bytes.subarray(cuts[i], end));
      expect(await store.create('large', chunksOf(...chunks), call)).toBe(true);
      expect(Buffer.compare(await bytesOf(store, 'large'), bytes)).toBe(0);
      expect(await listed(store, 'l')).toEqual([`large ${bytes.length}`]);
    });

    test('an object that is there stays as it is', async () => {
      const store = await openNew();
      expect(await store.create('x', chunksOf('first'), call)).toBe(true);
      expect(await store.create('x', chunksOf('second'), call)).toBe(false);
      expect(await textOf(store, 'x')).toBe('first');
    });

    test('of two that write the same name at once, one has written it', async () => {
      const store = await openNew();
      const texts = ['one', 'two', 'three'];
      const results = await Promise.all(texts.map((text) => store.create('x', chunksOf(text), call)));
      expect(results.filter(Boolean)).toHaveLength(1);
      expect(await textOf(store, 'x')).toBe(texts[results.indexOf(true)]);
    });

    test('nothing is there when the chunks end with an error', async () => {
      const store = await openNew();
      const failing = async function* (): AsyncGenerator<Uint8Array> {
        yield* chunksOf('half');
        throw new Error('the source broke');
      };
      await expect(store.create('x', failing(), call)).rejects.toThrow('the source broke');
      expect(await listed(store, '')).toEqual([]);
      expect(await store.create('x', chunksOf('whole'), call)).toBe(true);
    });

    test('lists what begins with the prefix, by name', async () => {
      const store = await openNew();
      for (const name of ['b/2', 'a/1', 'b/10', 'b-1', 'c', 'b/sub/1']) await store.create(name, chunksOf(name), call);
      expect(await listed(store, '')).toEqual(['a/1 3', 'b-1 3', 'b/10 4', 'b/2 3', 'b/sub/1 7', 'c 1']);
      expect(await listed(store, 'b/')).toEqual(['b/10 4', 'b/2 3', 'b/sub/1 7']);
      expect(await listed(store, 'b/1')).toEqual(['b/10 4']);
      expect(await listed(store, 'none')).toEqual([]);
    });

    test('an object that is not there', async () => {
      const store = await openNew();
      await expect(textOf(store, 'x')).rejects.toThrow(ObjectMissing);
      await store.remove('x', call);
      expect(await listed(store, '')).toEqual([]);
    });

    test('a removed object is gone', async () => {
      const store = await openNew();
      await store.create('x', chunksOf('text'), call);
      await store.remove('x', call);
      await expect(textOf(store, 'x')).rejects.toThrow(ObjectMissing);
      expect(await store.create('x', chunksOf('new'), call)).toBe(true);
    });

    test('reading can stop early', async () => {
      const store = await openNew();
      await store.create('x', chunksOf(randomBytes(3 * 1024 * 1024)), call);
      for await (const chunk of store.read('x', call)) {
        expect(chunk.length).toBeGreaterThan(0);
        break;
      }
      expect((await bytesOf(store, 'x')).length).toBe(3 * 1024 * 1024);
    });

    test('an aborted operation rejects, and leaves nothing half done', async () => {
      const store = await openNew();
      const aborting = new AbortController();
      const endless = async function* (): AsyncGenerator<Uint8Array> {
        yield* chunksOf('begun');
        aborting.abort(new Error('enough'));
        for (;;) yield* chunksOf('more');
      };
      await expect(store.create('x', endless(), { signal: aborting.signal })).rejects.toThrow();
      expect(await listed(store, '')).toEqual([]);
    });
  });
}

async function listed(store: ObjectStore, prefix: string): Promise<string[]> {
  const found: string[] = [];
  for await (const { name, bytes } of store.list(prefix, call)) found.push(`${name} ${bytes}`);
  return found;
}
