import { expect, test } from 'vitest';
import { fromBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { decodeKeyValue } from '#core/gen/mvccpb.ts';
import { RangeSizeJob } from '#core/mvcc/range-size-job.ts';
import { pick, runJob } from '../../model/mvcc-rig.ts';
import { ALL_KEYS, ChunkedRig } from '../../unit/server/support/chunked-rig.ts';

const KEYS = Array.from({ length: 100 }, (_, i) => `k${i}`);

test('the estimate sums the keys and values of the response, up to its bounds', () => {
  const [rig, random] = [new ChunkedRig(), new SeededRandom(1)];
  for (let round = 0; round < 300; round++) {
    rig.put(pick(random, KEYS), 'v'.repeat(random.below(500)));
    const bound = (): Uint8Array => fromBinaryString(pick(random, ['\0', pick(random, KEYS)]));
    const [limit, keysOnly] = [pick(random, [0, 0, 1, 20]), random.below(4) === 0];
    const query = { ...ALL_KEYS, key: bound(), rangeEnd: bound(), limit, keysOnly };
    const bounds = { keysMax: pick(random, [5, 1000]), bytesMax: pick(random, [2000, Infinity]) };
    let expected = 0;
    for (const { key, value } of rig.store.range(query).kvs.slice(0, bounds.keysMax).map(decodeKeyValue)) {
      if (expected <= bounds.bytesMax) expected += key.length + value.length;
    }
    expect(runJob(new RangeSizeJob(rig.store, query, bounds), random, () => {})).toBe(expected);
  }
});

test('the estimate fails at once for a revision that the read would refuse', () => {
  const query = { ...ALL_KEYS, revision: 100 };
  const job = new RangeSizeJob(new ChunkedRig().store, query, { keysMax: 1, bytesMax: 1 });
  expect(() => job.step(1)).toThrow('future revision');
});
