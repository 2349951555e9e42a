import { expect, test } from 'vitest';
import { EMPTY, fromBinaryString, toBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { RowMap } from '#core/mvcc/row-map.ts';
import { PackedRows } from '#core/mvcc/packed-rows.ts';
import type { RowCursor } from '#core/mvcc/sorted-rows.ts';
import { DELETED } from '#core/mvcc/row-bytes.ts';
import { sampleOf } from '../../../support/test-length.ts';

/** Enough rows, and a large enough value, to need several buffers. */
const ROWS = 20_000;
const LARGE_BYTES = 300_000;

function show(row: { key: Uint8Array; value: Uint8Array } | undefined): string {
  if (row === undefined) return 'none';
  const value = row.value === DELETED ? 'deleted' : `${row.value.length} ${toBinaryString(row.value.subarray(0, 9))}`;
  return `${toBinaryString(row.key)}: ${value}`;
}

function at(cursor: RowCursor): string {
  return show(cursor.live ? cursor : undefined);
}

test.each(sampleOf([1, 2, 3]))('PackedRows reads like a sorted map, seed %i', (seed) => {
  const random = new SeededRandom(seed);
  const packed = new PackedRows();
  const map = new RowMap();
  const keys: string[] = [];
  for (let i = 0, number = 0; i < ROWS; i++) {
    number += 1 + random.below(3);
    const key = `${random.below(2) === 0 ? 'k' : 'k\0'}${String(number).padStart(7, '0')}`;
    const values = [DELETED, DELETED, EMPTY, fromBinaryString('v'.repeat(random.below(30)))];
    const value = random.below(5000) === 0 ? new Uint8Array(LARGE_BYTES).fill(i) : (values[random.below(4)] ?? EMPTY);
    const isLater = keys.length === 0 || key > (keys.at(-1) as string);
    expect(packed.append(fromBinaryString(key), value)).toBe(isLater);
    if (!isLater) continue;
    keys.push(key);
    map.set(fromBinaryString(key), value);
  }
  expect(packed.size).toBe(map.size);
  const [a, b] = [packed.cursor(), map.cursor()];
  for (let i = 0; i < 3000; i++) {
    const known = keys[random.below(keys.length)] as string;
    const sought = fromBinaryString(random.below(2) === 0 ? known : `${known}${random.below(2) === 0 ? '\0' : ''}x`);
    expect(show({ key: sought, value: packed.get(sought) ?? fromBinaryString('none') })).toBe(
      show({ key: sought, value: map.get(sought) ?? fromBinaryString('none') }),
    );
    expect(show(packed.last(sought))).toBe(show(map.last(sought)));
    expect(a.seek(sought)).toBe(b.seek(sought));
    for (let steps = random.below(4); steps > 0; steps--) expect(a.next()).toBe(b.next());
    expect(at(a)).toBe(at(b));
  }
  expect(show(packed.last())).toBe(show(map.last()));
  let rows = 0;
  for (let found = a.seek(EMPTY); found; found = a.next()) rows++;
  expect(rows).toBe(map.size);
});
