import { expect, test } from 'vitest';
import { keyOf, keysIn, Ledger, type Keys } from './ledger.ts';

/** Each letter is a key. */
function observe(ledger: Ledger, states: Record<string, string>): Ledger {
  ledger.observe(new Map(Object.entries(states).map(([name, keys]) => [name, new Set(keys)])));
  return ledger;
}

const letters = (keys: Keys): string => [...keys].sort().join('');

test('keys are found among other bytes', () => {
  expect(keysIn(Buffer.from(`\0${keyOf(7)}\x12v${keyOf(12)}3`))).toEqual(new Set([keyOf(7), keyOf(12)]));
});

test('only a generation with keys of its own makes the backup ambiguous', () => {
  expect(observe(new Ledger(), { first: 'ab', restored: 'abc', empty: '' }).isAmbiguous).toBe(false);
  expect(observe(new Ledger(), { first: 'ab', fresh: 'c' }).isAmbiguous).toBe(true);
});

test('a generation may expire only if another has its keys, or the operator gave them up', () => {
  const ledger = observe(new Ledger(), { first: 'ab' });
  observe(ledger, { restored: 'abc' });
  expect(() => observe(ledger, { fresh: 'd' })).toThrow('lacks 3 of 3 keys');
  ledger.choose(new Set('a'));
  expect(letters(observe(ledger, { rewound: 'ad' }).wanted)).toBe('ad');
});

test('keeping one of two histories gives up only the keys that it lacks', () => {
  const ledger = observe(new Ledger(), { first: 'a', left: 'ab', right: 'ac' });
  ledger.keep('right');
  expect([letters(ledger.wanted), ledger.isAmbiguous]).toEqual(['ac', false]);
  expect(observe(ledger, { left: 'abd', right: 'ac' }).isAmbiguous).toBe(true);
});
