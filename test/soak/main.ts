/** `npm run soak`: see README.md. */
import { parseArgs } from 'node:util';
import { messageOf } from '#core/base/thrown.ts';
import { withBundle } from '../support/quorate-process.ts';
import { LEAKS, type Leak } from './cluster.ts';
import { failuresOf, report } from './report.ts';
import { MINUTES_MIN, RATE, soak, type SoakOptions } from './soak.ts';

const USAGE = `usage: npm run soak -- [--minutes 60] [--rate ${RATE}] [--seed N] [--plant ${Object.keys(LEAKS).join(',')}]`;

function parseOptions(): SoakOptions {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '60' },
      rate: { type: 'string', default: String(RATE) },
      seed: { type: 'string', default: String(Date.now() % 1_000_000) },
      plant: { type: 'string' },
    },
  });
  const atLeast = (name: 'minutes' | 'rate' | 'seed', min: number): number => {
    const value = Number(values[name]);
    if (!Number.isFinite(value) || value < min) throw new Error(`--${name} must be a number of at least ${min}`);
    return value;
  };
  const leaks = values.plant?.split(',') ?? [];
  const unknown = leaks.find((leak) => !Object.hasOwn(LEAKS, leak));
  if (unknown !== undefined) throw new Error(`--plant: unknown leak ${JSON.stringify(unknown)}`);
  if (process.platform !== 'linux') throw new Error('the soak reads /proc, so it needs Linux');
  const [minutes, rate, seed] = [atLeast('minutes', MINUTES_MIN), atLeast('rate', 1), atLeast('seed', 0)];
  return { minutes, rate, seed, leaks: leaks as Leak[], log: console.log };
}

async function main(): Promise<number> {
  let options: SoakOptions;
  try {
    options = parseOptions();
  } catch (error) {
    console.error(`${messageOf(error)}\n${USAGE}`);
    return 2;
  }
  const result = await withBundle(() => soak(options));
  console.log(report(result));
  return failuresOf(result).length === 0 ? 0 : 1;
}

// Exiting kills all child processes.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(130));
process.exitCode = await main();
