import { describe, expect, test } from 'vitest';
import { BatchError, BatchReader, BatchWriter, type Batch } from '#adapters/backup/batches.ts';
import { objectText, parseObjectName, type ObjectName } from '#adapters/backup/names.ts';
import { seal, SealError, unseal } from '#adapters/backup/sealed.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import * as fc from '../../../support/fast-check.ts';

const KEY = { bytes: new Uint8Array(32).fill(7), id: '0123456789abcdef' };
const OTHER_KEY = { bytes: new Uint8Array(32).fill(8), id: 'fedcba9876543210' };

const entries = fc
  .tuple(
    fc.integer({ min: 1, max: 2 ** 50 }),
    fc.array(
      fc.record({
        type: fc.integer({ min: 0, max: 2 }),
        term: fc.integer({ min: 0, max: 2 ** 50 }),
        data: fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.constantFrom(300_000, 700_000).map(filled)),
      }),
      { maxLength: 12 },
    ),
  )
  .map(([first, list]): Entry[] => list.map((entry, i) => ({ ...entry, index: first + i })));

function filled(length: number): Uint8Array {
  return new Uint8Array(length).fill(length % 251);
}

describe('backup log batches', () => {
  test('round-trip when read in chunks of any size', async () => {
    await fc.assert(
      fc.property(
        entries,
        fc.integer({ min: 0, max: 2 ** 50 }),
        fc.integer({ min: 1, max: 900_000 }),
        (list, timeMs, size) => {
          const bytes = Buffer.concat(encodeBatches(list, timeMs));
          const read: Batch[] = [];
          const reader = new BatchReader();
          for (let at = 0; at < bytes.length; at += size) read.push(...reader.push(bytes.subarray(at, at + size)));
          reader.end();
          expect(read.flatMap((batch) => batch.entries.map(plain))).toEqual(list.map(plain));
          expect(read.every((batch) => batch.timeMs === timeMs)).toBe(true);
        },
      ),
      { numRuns: 30 },
    );
  });

  test('either decode or throw BatchError after random corruption', async () => {
    const change = fc.record({ at: fc.nat(), byte: fc.integer({ min: 0, max: 255 }) });
    await fc.assert(
      fc.property(entries, fc.array(change, { minLength: 1, maxLength: 5 }), fc.nat(), (list, changes, cut) => {
        const bytes = Buffer.concat(encodeBatches(list, 1));
        for (const { at, byte } of changes) bytes[at % (bytes.length + 1)] = byte;
        readAll(bytes.subarray(0, cut % 2 === 0 ? bytes.length : cut % (bytes.length + 1)));
      }),
      { numRuns: 100 },
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => readAll(bytes)),
      { numRuns: 2000 },
    );
  });

  function readAll(bytes: Uint8Array): void {
    const reader = new BatchReader();
    try {
      reader.push(bytes);
      reader.end();
    } catch (error) {
      expect(error).toBeInstanceOf(BatchError);
    }
  }

  function encodeBatches(list: readonly Entry[], timeMs: number): Uint8Array[] {
    const writer = new BatchWriter();
    for (const entry of list) writer.add(entry);
    return writer.finish(timeMs);
  }

  function plain({ index, term, type, data }: Entry): unknown {
    return [index, term, type, Buffer.from(data).toString('base64')];
  }
});

describe('backup object names', () => {
  const safe = fc.integer({ min: 0, max: 2 ** 53 - 1 });
  const hex = (length: number): fc.Arbitrary<string> =>
    fc
      .array(fc.constantFrom(...'0123456789abcdef'.split('')), { minLength: length, maxLength: length })
      .map((all) => all.join(''));
  const generation = fc.record({
    number: fc.integer({ min: 0, max: 10 ** 12 }),
    tag: hex(8),
    key: fc.oneof(fc.constant('plain'), hex(16)),
  });
  const mark = fc.option(fc.record({ index: safe, hash: hex(16) }), { nil: undefined });
  const end = fc.record({ index: safe, term: safe, revision: safe, timeMs: safe, mark });

  test('round-trip with their kind, generation and position', async () => {
    await fc.assert(
      fc.property(generation, end, fc.option(safe), (of, last, first) => {
        const name: ObjectName =
          first === null || first === 0 || first > last.index
            ? { kind: 'snapshot', generation: of, end: last }
            : { kind: 'log', generation: of, first, end: last };
        expect(parseObjectName(objectText(name))).toEqual(name);
      }),
    );
  });

  test('are not parsed from unrelated file names', async () => {
    const good = 'g00000001-0123abcd-plain/snapshot-0000000000000007-2-5-1700000000000-none';
    expect(parseObjectName(good)?.end.index).toBe(7);
    for (const text of [
      '',
      'x',
      `${good}/x`,
      `${good}x`,
      good.replace('snapshot', 'log'),
      good.replace('plain', 'Plain'),
    ])
      expect(parseObjectName(text), text).toBeUndefined();
    await fc.assert(fc.property(fc.string(), (text) => parseObjectName(text) === undefined));
  });
});

describe('sealed objects', () => {
  const large = Buffer.alloc(3_000_000);
  for (let i = 0; i < large.length; i += 4) large.writeUInt32LE((i * 2_654_435_761) >>> 0, i);

  test.each([
    ['plain', undefined],
    ['encrypted', KEY],
  ])('%s objects round-trip through seal and unseal', async (_name, key) => {
    for (const content of [Buffer.alloc(0), Buffer.from('hello'), large]) {
      const sealed = await collect(seal('log-1', key, [content]));
      expect(Buffer.compare(await collect(unseal('log-1', key, inChunks(sealed, 100_000))), content)).toBe(0);
    }
  });

  test.each([
    ['plain', undefined],
    ['encrypted', KEY],
  ])('a modified, truncated, extended or renamed object is detected: %s', async (_name, key) => {
    const sealed = await collect(seal('log-1', key, [large]));
    const open = (bytes: Buffer, name = 'log-1'): Promise<Buffer> =>
      collect(unseal(name, key, inChunks(bytes, 50_000)));
    for (const at of [3, 8, 9, 12, 27, 40, 1_000_000, sealed.length - 1]) {
      const changed = Buffer.from(sealed);
      changed[at] = (changed[at] ?? 0) ^ 1;
      await expect(open(changed), `byte ${at}`).rejects.toThrow(SealError);
    }
    for (const length of [0, 5, 26, 500_000, sealed.length - 1])
      await expect(open(sealed.subarray(0, length)), `cut at ${length}`).rejects.toThrow(SealError);
    await expect(open(Buffer.concat([sealed, Buffer.from('x')]))).rejects.toThrow('goes on after its end');
    await expect(open(sealed, 'log-2')).rejects.toThrow(SealError);
  });

  test('an encrypted object hides its content, and reports a wrong key', async () => {
    const secret = Buffer.from('the password of root');
    const sealed = await collect(seal('x', KEY, [secret]));
    expect(sealed.includes('password')).toBe(false);
    await expect(collect(unseal('x', OTHER_KEY, inChunks(sealed, 10)))).rejects.toThrow('another key');
    await expect(collect(unseal('x', undefined, inChunks(sealed, 10)))).rejects.toThrow('its key is needed');
    const plain = await collect(seal('x', undefined, [secret]));
    await expect(collect(unseal('x', KEY, inChunks(plain, 10)))).rejects.toThrow('is not encrypted');
  });

  async function* inChunks(bytes: Buffer, size: number): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += size) yield await Promise.resolve(bytes.subarray(at, at + size));
  }

  async function collect(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
    const all: Uint8Array[] = [];
    for await (const chunk of chunks) all.push(chunk);
    return Buffer.concat(all);
  }
});
