/** The contract of ObjectStore, for every kind of backup destination. */
import { randomBytes } from 'node:crypto';
import { afterEach, describe, expect, test } from 'vitest';
import { ObjectMissing, type ObjectStore } from '#adapters/backup/object-store.ts';
import { bytesOf, call, chunksOf, textOf } from './objects.ts';

/** An initially empty backup destination. Each call of `open` returns another store on the same destination. */
export interface Destination {
  open(): Promise<ObjectStore>;
  remove(): Promise<void>;
}

export function objectStoreSuite(name: string, makeDestination: () => Promise<Destination>): void {
  describe(`object store: ${name}`, () => {
    const opened: ObjectStore[] = [];
    const places: Destination[] = [];
    const emptyDestination = async (): Promise<Destination> => {
      const place = await makeDestination();
      places.push(place);
      return place;
    };
    const openAt = async (place: Destination): Promise<ObjectStore> => {
      const store = await place.open();
      opened.push(store);
      return store;
    };
    const openNew = async (): Promise<ObjectStore> => openAt(await emptyDestination());
    afterEach(async () => {
      for (const store of opened.splice(0)) await store.close();
      for (const place of places.splice(0)) await place.remove();
    });

    test('a written object can be read back, also through a second store instance', async () => {
      const place = await emptyDestination();
      const store = await openAt(place);
      expect(await store.create('a/b', chunksOf('hello ', 'world'), call)).toBe(true);
      expect(await textOf(store, 'a/b')).toBe('hello world');
      expect(await textOf(await openAt(place), 'a/b')).toBe('hello world');
    });

    test('stores and lists an empty object', async () => {
      const store = await openNew();
      expect(await store.create('empty', chunksOf(), call)).toBe(true);
      expect(await textOf(store, 'empty')).toBe('');
      expect(await listed(store, '')).toEqual(['empty 0']);
    });

    test('stores a 21 MiB object that is written in chunks of varying size', async () => {
      const store = await openNew();
      const bytes = randomBytes(21 * 1024 * 1024);
      const cuts = [0, 1, 1000, 70_000, 9_000_000, 9_000_001, bytes.length];
      const chunks = cuts.slice(1).map((end, i) => bytes.subarray(cuts[i], end));
      expect(await store.create('large', chunksOf(...chunks), call)).toBe(true);
      expect(Buffer.compare(await bytesOf(store, 'large'), bytes)).toBe(0);
      expect(await listed(store, 'l')).toEqual([`large ${bytes.length}`]);
    });

    test('create() returns false for an existing name and keeps the existing object', async () => {
      const store = await openNew();
      expect(await store.create('x', chunksOf('first'), call)).toBe(true);
      expect(await store.create('x', chunksOf('second'), call)).toBe(false);
      expect(await textOf(store, 'x')).toBe('first');
    });

    test('exactly one of several concurrent creates of the same name succeeds', async () => {
      const store = await openNew();
      const texts = ['one', 'two', 'three'];
      const results = await Promise.all(texts.map((text) => store.create('x', chunksOf(text), call)));
      expect(results.filter(Boolean)).toHaveLength(1);
      expect(await textOf(store, 'x')).toBe(texts[results.indexOf(true)]);
    });

    test('no object is created when the source stream fails', async () => {
      const store = await openNew();
      const failing = async function* (): AsyncGenerator<Uint8Array> {
        yield* chunksOf('half');
        throw new Error('the source broke');
      };
      await expect(store.create('x', failing(), call)).rejects.toThrow('the source broke');
      expect(await listed(store, '')).toEqual([]);
      expect(await store.create('x', chunksOf('whole'), call)).toBe(true);
    });

    test('lists the objects with a given prefix, sorted by name', async () => {
      const store = await openNew();
      for (const name of ['b/2', 'a/1', 'b/10', 'b-1', 'c', 'b/sub/1']) await store.create(name, chunksOf(name), call);
      expect(await listed(store, '')).toEqual(['a/1 3', 'b-1 3', 'b/10 4', 'b/2 3', 'b/sub/1 7', 'c 1']);
      expect(await listed(store, 'b/')).toEqual(['b/10 4', 'b/2 3', 'b/sub/1 7']);
      expect(await listed(store, 'b/1')).toEqual(['b/10 4']);
      expect(await listed(store, 'none')).toEqual([]);
    });

    test('reading a missing object throws ObjectMissing, and removing it succeeds', async () => {
      const store = await openNew();
      await expect(textOf(store, 'x')).rejects.toThrow(ObjectMissing);
      await store.remove('x', call);
      expect(await listed(store, '')).toEqual([]);
    });

    test('a removed object cannot be read, and its name can be reused', async () => {
      const store = await openNew();
      await store.create('x', chunksOf('text'), call);
      await store.remove('x', call);
      await expect(textOf(store, 'x')).rejects.toThrow(ObjectMissing);
      expect(await store.create('x', chunksOf('new'), call)).toBe(true);
    });

    test('abandoning a read midway does not affect later reads', async () => {
      const store = await openNew();
      await store.create('x', chunksOf(randomBytes(3 * 1024 * 1024)), call);
      for await (const chunk of store.read('x', call)) {
        expect(chunk.length).toBeGreaterThan(0);
        break;
      }
      expect((await bytesOf(store, 'x')).length).toBe(3 * 1024 * 1024);
    });

    test('an aborted create rejects and leaves no partial object', async () => {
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
