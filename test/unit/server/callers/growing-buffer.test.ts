import { expect, test } from 'vitest';
import { GrowingBuffer } from '#server/callers/growing-buffer.ts';
import * as fc from '../../../support/fast-check.ts';

test('GrowingBuffer holds the pushed bytes, with a capacity of at most twice its peak size', async () => {
  const chunk = fc.uint8Array({ maxLength: 3000 });
  const step = fc.oneof(chunk, fc.nat({ max: 2000 }));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const buffer = new GrowingBuffer();
      let model = Buffer.alloc(0);
      let peak = 0;
      for (const one of steps) {
        if (typeof one === 'number') {
          const count = Math.min(one, model.length);
          buffer.shift(count);
          model = model.subarray(count);
        } else {
          buffer.push(one);
          model = Buffer.concat([model, one]);
        }
        peak = Math.max(peak, model.length);
        expect(buffer.bytes.equals(model)).toBe(true);
        expect(buffer.capacity).toBeLessThanOrEqual(Math.max(1024, 2 * peak));
      }
    }),
  );
});
