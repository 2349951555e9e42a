/**
 * The attacker process. Its arguments are the attack's name, the duration in ms and the target as JSON. It prints its
 * counters.
 */
import { attackNamed } from './all.ts';
import { Tally, type AttackTarget } from './attack.ts';

const [name = '', durationText = '', targetText = '{}'] = process.argv.slice(2);
const target = JSON.parse(targetText) as AttackTarget;
const tally = new Tally();
const durationMs = Number(durationText);
let untilMs = Infinity;
const { promise: over, resolve: end } = Promise.withResolvers<void>();
// An attack may do its setup before the timer starts.
const begin = (): void => {
  if (untilMs !== Infinity) return;
  untilMs = performance.now() + durationMs;
  setTimeout(end, durationMs);
};
await attackNamed(name).run({ target, tally, begin, over, isOver: () => performance.now() >= untilMs });
process.stdout.write(`${JSON.stringify(tally.counts)}\n`, () => process.exit(0));
