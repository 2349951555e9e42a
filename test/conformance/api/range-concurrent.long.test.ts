/** After an outage all clients list the same objects at once, while others write. */
import { expect, it } from 'vitest';
import { must } from '#core/base/assert.ts';
import { describeTargets } from '../../support/target.ts';
import { text, under } from '../../support/values.ts';

const OBJECTS = 3000;
const PER_TXN = 100;
const CLIENTS = 8;
const LISTS = 12;
const VALUE = 'x'.repeat(300);

describeTargets('a large range that many clients read concurrently', (target) => {
  it('returns to each client all keys and every write that preceded its request', async () => {
    const { client } = target();
    const prefix = target().prefix();
    const counter = `${prefix}counter`;
    const keys = Array.from({ length: OBJECTS }, (_, at) => `${prefix}${String(at).padStart(5, '0')}`);
    for (let at = 0; at < OBJECTS; at += PER_TXN) {
      const success = keys.slice(at, at + PER_TXN).map((key) => ({ request_put: { key, value: key + VALUE } }));
      await client.txn({ success });
    }
    await client.put({ key: counter, value: '0' });
    let written = 0;
    let listing = CLIENTS;
    const write = async (): Promise<void> => {
      for (let next = 1; listing > 0; next++) {
        await client.put({ key: counter, value: String(next) });
        written = next;
        await new Promise((resolve) => setTimeout(resolve, next % 10));
      }
    };
    const list = async (): Promise<void> => {
      try {
        for (let i = 0; i < LISTS; i++) {
          const before = written;
          const { kvs, count, header } = await client.range(under(prefix));
          const found = must(kvs.at(-1), 'last object');
          expect([count, kvs.length, text(found.key)]).toEqual([BigInt(OBJECTS + 1), OBJECTS + 1, counter]);
          expect(Number(text(found.value))).toBeGreaterThanOrEqual(before);
          expect(header.revision).toBeGreaterThanOrEqual(found.mod_revision);
          expect(kvs.slice(0, -1).findIndex(({ value }, at) => text(value) !== keys[at] + VALUE)).toBe(-1);
        }
      } finally {
        listing--;
      }
    };
    await Promise.all([write(), ...Array.from({ length: CLIENTS }, list)]);
    expect(written).toBeGreaterThan(0);
  });
});
