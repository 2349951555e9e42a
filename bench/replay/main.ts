/** Measures the CPU time and the allocations per log entry, without network, WAL or watchers. See README.md. */
import { fork } from 'node:child_process';
import { on } from 'node:events';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import nodeEnvironment from '../../scripts/node-environment.json' with { type: 'json' };
import nodeOptions from '../../scripts/node-options.json' with { type: 'json' };
import { median, spread } from '../statistics.ts';
import { bundle, CACHE, WORKING_TREE } from './bundle.ts';
import type { LogSettings } from './log.ts';
import type { Counts, Task, Times } from './run.ts';

/** With these, a collection frees all that it has found before it ends, so its statistics are exact. */
const COUNTING_OPTIONS = ['--no-concurrent-array-buffer-sweeping', '--no-concurrent-sweeping'];

const { values } = parseArgs({
  options: {
    against: { type: 'string', multiple: true, default: [] },
    'times-only': { type: 'boolean', default: false },
    rounds: { type: 'string', default: '3' },
    nodes: { type: 'string', default: '5000' },
    pods: { type: 'string', default: '50000' },
    'object-bytes': { type: 'string', default: '5000' },
    'period-seconds': { type: 'string', default: '10' },
    seed: { type: 'string', default: '1' },
  },
});

function integer(name: Exclude<keyof typeof values, 'against' | 'times-only'>, max = Number.MAX_SAFE_INTEGER): number {
  const value = Number(values[name]);
  if (Number.isInteger(value) && value >= 1 && value <= max) return value;
  throw new Error(`--${name} must be an integer from 1 to ${max}, not ${values[name]}`);
}

const rounds = integer('rounds');
const settings: LogSettings = {
  nodes: integer('nodes'),
  pods: integer('pods'),
  objectBytes: integer('object-bytes', 2 ** 20),
  periodSeconds: integer('period-seconds'),
  seed: integer('seed'),
};

/** Yields whenever the child pauses, and returns its result. */
async function* start(file: string, kind: Task['kind'], directory: string): AsyncGenerator<void, unknown> {
  const task: Task = { kind, directory, settings };
  const child = fork(file, [JSON.stringify(task)], {
    execArgv: [...nodeOptions, ...(kind === 'count' ? COUNTING_OPTIONS : [])],
    env: { ...process.env, ...nodeEnvironment },
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  });
  const output = text(child.stdout as Readable);
  for await (const _ of on(child, 'message', { close: ['close'] })) {
    yield;
    child.send('continue');
  }
  if (child.exitCode !== 0) throw new Error(`${file} ended with ${child.exitCode ?? child.signalCode}`);
  return JSON.parse(await output);
}

/** Runs the bundles alternately, slice by slice, so that a change in the machine's speed affects all of them alike. */
async function run<T>(files: readonly string[], kind: Task['kind'], directory: string): Promise<T[]> {
  const children = files.map((file) => start(file, kind, directory));
  for (;;) {
    const steps: IteratorResult<void, unknown>[] = [];
    for (const child of children) steps.push(await child.next());
    if (steps.every(({ done }) => done === true)) return steps.map(({ value }) => value as T);
  }
}

/** Returns the directory of the recording, which is kept for later runs. */
async function recorded(file: string): Promise<string> {
  const directory = join(CACHE, `log-${Object.values(settings).join('-')}`);
  if (existsSync(directory)) return directory;
  const partial = `${directory}.partial`;
  rmSync(partial, { recursive: true, force: true });
  mkdirSync(partial);
  await run([file], 'record', partial);
  renameSync(partial, directory);
  return directory;
}

/** The median, the range, and the median of the rounds' ratios to the first version. */
function summary(times: readonly (readonly Times[])[], version: number, field: keyof Times): string {
  const of = (round: readonly Times[], at: number): number => (round[at] as Times)[field];
  const { median: middle, min, max } = spread(times.map((round) => of(round, version)));
  const ratio = median(times.map((round) => of(round, version) / of(round, 0)));
  return `${middle.toFixed(1)} (${min.toFixed(1)} to ${max.toFixed(1)}), ${ratio.toFixed(2)}x`;
}

const names = [...values.against, WORKING_TREE];
const files = await Promise.all(names.map((name) => bundle(name)));
const directory = await recorded(files[0] as string);
const times: Times[][] = [];
for (let round = 0; round < rounds; round++) times.push(await run<Times>(files, 'time', directory));
const counts = values['times-only'] ? [] : await run<Counts>(files, 'count', directory);

for (const [at, name] of names.entries()) {
  console.log(name);
  console.log(`  µs of CPU time per entry, process:      ${summary(times, at, 'process')}`);
  console.log(`  µs of CPU time per entry, main thread:  ${summary(times, at, 'mainThread')}`);
  if (counts[at] === undefined) continue;
  const { entries, heap, buffers, written, stateHash } = counts[at];
  console.log(`  bytes allocated per payload byte:       ${buffers.toFixed(2)} buffers, ${heap.toFixed(2)} heap`);
  console.log(`  bytes written per payload byte:         ${written?.toFixed(2) ?? 'unknown'}`);
  console.log(`  state hash:                             ${stateHash.toString(16)} after ${entries} entries`);
}
if (new Set(counts.map(({ stateHash }) => stateHash)).size > 1) {
  console.error('the versions ended in different states');
  process.exitCode = 1;
}
