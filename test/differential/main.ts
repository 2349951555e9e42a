import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { withBundle } from '../support/quorate-process.ts';
import type { ServerKind } from '../support/server-process.ts';
import type { Operation } from './operation.ts';
import { caseText, type Failure, generate, type Pair, replay, shrinkFailure } from './session.ts';

/**
 * Sends random operations to two servers at the same time and compares every response, every watch event and HashKV.
 *
 *   node test/differential/main.ts --ops 100000 --seed 7              etcd and quorate
 *   node test/differential/main.ts --ops 20000 --second etcd          etcd and etcd, to validate the comparison
 *   node test/differential/main.ts --ops 2000 --round-trip 40         at a follower of three members, 40 ms apart
 *   node test/differential/main.ts --replay case.json                 a stored failing case
 */
const { values } = parseArgs({
  options: {
    ops: { type: 'string', default: process.env['OPS'] ?? '10000' },
    seed: { type: 'string', default: process.env['SEED'] ?? String(Date.now() % 1_000_000) },
    first: { type: 'string', default: 'etcd' },
    second: { type: 'string', default: 'quorate' },
    restarts: { type: 'boolean', default: false },
    'round-trip': { type: 'string' },
    replay: { type: 'string' },
    'shrink-seconds': { type: 'string', default: '180' },
  },
});

const roundTripMs = values['round-trip'] === undefined ? undefined : Number(values['round-trip']);
if (roundTripMs !== undefined && !(roundTripMs >= 0)) throw new Error('--round-trip must be a number of milliseconds');
const pair: Pair = [values.first as ServerKind, values.second as ServerKind, roundTripMs];
const count = Number(values.ops);
const seed = Number(values.seed);

process.exitCode = await withBundle(async () => {
  const failure = values.replay === undefined ? await generated() : await replayed(values.replay);
  if (failure) await report(failure);
  else console.log('no difference');
  return failure ? 1 : 0;
});

async function generated(): Promise<Failure | undefined> {
  console.log(`${pair[0]} and ${pair[1]}: ${count} operations, seed ${seed}`);
  const began = Date.now();
  let reportedMs = began;
  return generate({
    pair,
    seed,
    count,
    restarts: values.restarts,
    onProgress: (done) => {
      if (Date.now() - reportedMs < 5_000 && done < count) return;
      reportedMs = Date.now();
      const seconds = (reportedMs - began) / 1000;
      console.log(`${done} of ${count} operations, ${seconds.toFixed(0)} s, ${(done / seconds).toFixed(0)} per second`);
    },
  });
}

async function replayed(file: string): Promise<Failure | undefined> {
  const { operations } = JSON.parse(await readFile(file, 'utf8')) as { operations: Operation[] };
  return replay(pair, operations);
}

async function report(found: Failure): Promise<void> {
  console.log(`difference after ${found.operations.length} operations: ${found.error.message}`);
  const seconds = Number(values['shrink-seconds']);
  if (seconds > 0) console.log(`shrinking for at most ${seconds} s`);
  const small = seconds > 0 ? await shrinkFailure(pair, found, seconds * 1000) : found;
  const text = caseText(`seed ${seed}`, small.operations);
  const file = join(tmpdir(), 'quorate-differential', `seed-${seed}.json`);
  await mkdir(join(file, '..'), { recursive: true });
  await writeFile(file, text);
  console.log(
    `${small.operations.length} operations are left: ${small.error.message}\n${small.operations.length <= 60 ? text : ''}`,
  );
  const network = roundTripMs === undefined ? '' : ` --round-trip ${roundTripMs}`;
  console.log(`replay with: --first ${pair[0]} --second ${pair[1]}${network} --replay ${file}`);
}
