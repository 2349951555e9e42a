import { describe, expect, test } from 'vitest';
import { intervalHolds, intervalOf } from '#core/auth/key-interval.ts';
import { RangeTree } from '#core/auth/range-tree.ts';
import { KeyRanges } from '#core/auth/key-ranges.ts';
import { compareBytes } from '#core/base/bytes.ts';
import * as fc from '../../../support/fast-check.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const OPEN_END = '\0';

/** [key, range end], as in a permission. */
type Range = readonly [string, string];

const rangesOf = (ranges: readonly Range[]): KeyRanges =>
  new KeyRanges(ranges.map(([key, end]) => intervalOf(bytes(key), bytes(end))));

const covers = (ranges: readonly Range[], [key, end]: Range): boolean =>
  rangesOf(ranges).covers(bytes(key), bytes(end));

describe('a set of ranges', () => {
  test.each<[Range[], Range, boolean]>([
    [[], ['a', ''], false],
    [[['a', '']], ['a', ''], true],
    [[['a', '']], ['a\0', ''], false],
    [[['a', '']], ['a', 'a\0'], true],
    [[['a', '']], ['a', 'b'], false],
    [[['a', 'c']], ['a', 'c'], true],
    [[['a', 'c']], ['c', ''], false],
    [[['a', 'c']], ['a', OPEN_END], false],
    [[['a', OPEN_END]], ['b', OPEN_END], true],
    [[['b', OPEN_END]], ['a', OPEN_END], false],
    [[['a', OPEN_END]], ['\u00ff\u00ff', ''], true],
    [[['\0', OPEN_END]], ['\0', OPEN_END], true],
    // Adjacent, overlapping and nested ranges, and a gap of one key.
    [[['a', 'b'], ['b', 'c']], ['a', 'c'], true], // prettier-ignore
    [[['a', 'd'], ['b', 'c']], ['a', 'd'], true], // prettier-ignore
    [[['a', ''], ['a\0', 'c']], ['a', 'c'], true], // prettier-ignore
    [[['a', ''], ['a\0\0', 'c']], ['a', 'c'], false], // prettier-ignore
    // Ranges that end before they begin, with the results that etcd gives.
    [[['b', 'd']], ['c', 'a'], true],
    [[['b', 'd']], ['e', 'c'], false],
    [[['a', 'c'], ['d', ''], ['a', 'c'], ['f', OPEN_END]], ['f', 'b'], false], // prettier-ignore
    [[['a', 'c'], ['b', 'c'], ['c', 'd'], ['e', OPEN_END]], ['e', 'c'], false], // prettier-ignore
    [[], ['d', 'd'], false],
  ])('%j covers %j: %s', (ranges, requested, expected) => expect(covers(ranges, requested)).toBe(expected));

  test('merges overlapping intervals and keeps them sorted', () => {
    const merged = rangesOf([['m', 'p'], ['a', 'c'], ['b', 'e'], ['o', OPEN_END], ['z', '']]).intervals; // prettier-ignore
    expect(merged.map(({ begin, end }) => [Buffer.from(begin).toString(), end && Buffer.from(end).toString()])).toEqual(
      [
        ['a', 'e'],
        ['m', undefined],
      ],
    );
  });
});

/** All keys of up to two letters from an alphabet of four: few enough to check exhaustively. */
const LETTERS = ['\0', 'a', 'b', '\u00ff'];
const KEYS = [...LETTERS, ...LETTERS.flatMap((one) => LETTERS.map((two) => one + two))];

/** Checks key by key. Keys beyond the last one are covered only by an open-ended range. */
function modelCovers(ranges: readonly Range[], [key, end]: Range): boolean {
  const includes = ([from, to]: Range, probe: string): boolean => {
    const below = compareBytes(bytes(from), bytes(probe)) <= 0;
    if (to === '') return from === probe;
    return below && (to === OPEN_END || compareBytes(bytes(probe), bytes(to)) < 0);
  };
  const requested = [...KEYS, BEYOND].filter((probe) => probe === key || includes([key, end], probe));
  return requested.every((probe) => ranges.some((range) => includes(range, probe)));
}
const BEYOND = '\u00ff\u00ff\u00ff\u00ff\u00ff';

describe('KeyRanges compared with a key-by-key model', () => {
  const key = fc.constantFrom(...KEYS);
  const end = fc.oneof(fc.constantFrom('', OPEN_END), key);
  const range = fc.tuple(key, end);

  test('covers() is true only if every key in the range is covered', async () => {
    await fc.assert(
      fc.property(fc.array(range, { maxLength: 6 }), range, (ranges, requested) => {
        const granted = ranges.filter(([from, to]) => to === '' || to === OPEN_END || from < to);
        const found = covers(granted, requested);
        // Between two keys of the alphabet lie keys that the model does not know.
        if (found) expect(modelCovers(granted, requested)).toBe(true);
        if (requested[1] === '') expect(found).toBe(modelCovers(granted, requested));
      }),
      { numRuns: 2000 },
    );
  });

  test('within() returns the intersection with an interval', async () => {
    await fc.assert(
      fc.property(fc.array(range, { maxLength: 6 }), range, (ranges, [from, to]) => {
        const wanted = intervalOf(bytes(from), bytes(to));
        const parts = rangesOf(ranges).within(wanted);
        for (const probe of KEYS) {
          const isIn = parts.some((part) => intervalHolds(part, bytes(probe)));
          expect(isIn).toBe(intervalHolds(wanted, bytes(probe)) && covers(ranges, [probe, '']));
        }
      }),
      { numRuns: 1000 },
    );
  });

  test('covers() is exact for ranges that share boundaries', async () => {
    const borders = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
    const border = fc.constantFrom(...borders);
    const interval = fc
      .tuple(border, fc.oneof(border, fc.constant(OPEN_END)))
      .filter(([a, b]) => b === OPEN_END || a < b);
    await fc.assert(
      fc.property(fc.array(interval, { maxLength: 6 }), interval, (ranges, [from, to]) => {
        // One probe represents all keys between two boundaries.
        const wanted = borders.filter((probe) => probe >= from && (to === OPEN_END || probe < to));
        const model = wanted.every((probe) => ranges.some(([a, b]) => probe >= a && (b === OPEN_END || probe < b)));
        expect(covers(ranges, [from, to])).toBe(model && (to !== OPEN_END || ranges.some(([, b]) => b === OPEN_END)));
      }),
      { numRuns: 2000 },
    );
  });

  test('RangeTree.covers() agrees with KeyRanges.covers() for non-empty ranges', async () => {
    const proper = range.filter(
      ([from, to]) => to === '' || to === OPEN_END || compareBytes(bytes(from), bytes(to)) < 0,
    );
    await fc.assert(
      fc.property(fc.array(proper, { maxLength: 12 }), proper, (ranges, [from, to]) => {
        const intervals = ranges.map(([begin, rangeEnd]) => intervalOf(bytes(begin), bytes(rangeEnd)));
        expect(new RangeTree(intervals).covers(intervalOf(bytes(from), bytes(to)))).toBe(covers(ranges, [from, to]));
      }),
      { numRuns: 5000 },
    );
  });
});
