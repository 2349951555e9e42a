import { expect, it } from 'vitest';
import { SingleKeyResponse } from '#core/apply/single-key-response.ts';
import { SeededRandom } from '#core/base/random.ts';
import { encodeRangeResponse } from '#core/gen/rpc.ts';

it('produces the same bytes as the generated codec, and does not overwrite earlier responses', () => {
  const random = new SeededRandom(1);
  const responses = new SingleKeyResponse();
  let header = { clusterId: 2n ** 63n, memberId: 5n, revision: 1, raftTerm: 2, leaderId: 0n };
  const made = Array.from({ length: 2000 }, () => {
    if (random.below(3) === 0) header = { ...header, revision: header.revision + random.below(200) };
    if (random.below(20) === 0) header = { ...header, raftTerm: header.raftTerm + 1 };
    // A member learns and loses its leader within a term.
    if (random.below(20) === 0) header = { ...header, leaderId: header.leaderId === 0n ? 2n ** 63n : 0n };
    const size = random.below(20) === 0 ? random.below(200_000) : random.below(4200);
    const kv = new Uint8Array(size).fill(random.below(256));
    responses.begin(header);
    // A failed read is followed by the start of another one.
    if (random.below(10) === 0) responses.begin(header);
    const isInFlight = random.below(2) === 0;
    if (isInFlight) {
      const lent = new Uint8Array(size + 2);
      lent.set(kv, 1);
      responses.take(lent, 1, size + 1);
      lent.fill(0xee);
    }
    const [count, more] = [random.below(2), random.below(2) === 0];
    const bytes = responses.finish({ kvs: isInFlight ? [] : [kv], count, more, revision: header.revision });
    return { bytes, expected: encodeRangeResponse({ header, kvs: [kv], count, more }) };
  });
  for (const { bytes, expected } of made) expect(Buffer.compare(bytes, expected)).toBe(0);
});
