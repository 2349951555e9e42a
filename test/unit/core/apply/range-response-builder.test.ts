import { expect, it } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { encodeRangeResponse } from '#core/gen/rpc.ts';
import { RangeResponseBuilder } from '#core/apply/range-response-builder.ts';

const join = (segments: readonly Uint8Array[]): Uint8Array => Buffer.concat(segments);

it('produces the same bytes as the generated codec, for any number and size of values', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const random = new SeededRandom(seed);
    const kvs = Array.from({ length: random.below(400) }, () => {
      const bytes = new Uint8Array(random.below(20) === 0 ? random.below(600_000) : random.below(300));
      return bytes.fill(random.below(256));
    });
    const header = { clusterId: 1n, memberId: 2n, revision: random.below(1000), raftTerm: 3 };
    const [count, more] = [random.below(2) * kvs.length, random.below(2) === 1];
    const builder = new RangeResponseBuilder();
    for (const kv of kvs) {
      const shared = new Uint8Array(kv.length + 2);
      shared.set(kv, 1);
      builder.take(shared, 1, 1 + kv.length);
      // The store reuses the buffer that it passes in.
      shared.fill(0xee);
    }
    const expected = encodeRangeResponse({ header, kvs, count, more });
    expect(Buffer.compare(join(builder.response(header, count, more)), expected), `seed ${seed}`).toBe(0);
  }
});
