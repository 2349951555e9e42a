import type { Side } from './run.ts';

const PROBE_MS = 8_000;
/** A target sustains a rate if it reaches this share of it. */
const HELD_SHARE = 0.95;
const STEPS = 4;
/** Headroom for a long run's compactions and checkpoints, and for other load on the machine. */
const MARGIN = 0.9;

/** Finds the highest write rate that all targets sustain: it measures each without a limit, and then bisects. */
export async function highestRate(sides: readonly Side[], log: (line: string) => void): Promise<number> {
  let fails = Infinity;
  for (const side of sides) {
    const most = await side.round(PROBE_MS, Infinity);
    log(`${side.kind}: ${most.toFixed(0)} writes/s without a limit`);
    fails = Math.min(fails, most * 1.05);
  }
  let holds = 0;
  for (let step = 0; step < STEPS; step++) {
    const rate = holds === 0 ? fails * 0.8 : (holds + fails) / 2;
    const did: number[] = [];
    for (const side of sides) did.push(await side.round(PROBE_MS, rate));
    const isHeld = did.every((each) => each >= rate * HELD_SHARE);
    log(
      `${rate.toFixed(0)} writes/s: ${did.map((each) => each.toFixed(0)).join(', ')}: ${isHeld ? 'held' : 'not held'}`,
    );
    if (isHeld) holds = rate;
    else fails = rate;
  }
  return (holds === 0 ? fails * 0.5 : holds) * MARGIN;
}
