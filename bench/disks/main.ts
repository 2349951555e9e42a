/** `npm run bench:disks`: a cluster's jobs on devices with latency. See README.md in this folder. */
import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { CertificateFolder } from '../../test/support/certificates.ts';
import { tlsSwitch } from '../servers/secure.ts';
import type { ServerSpec } from '../servers/server.ts';
import { baselineSpec, etcdSpec, quorateSpec } from '../servers/specs.ts';
import { missingForDevices, restartWithOwnMounts } from './device.ts';
import { type Job, JOBS } from './jobs.ts';
import { parseOptions } from './options.ts';
import { PROFILES } from './profiles.ts';
import { Rig } from './rig.ts';
import { type Percentiles, type Row, verdictsOf } from './verdicts.ts';

const HEADER = `| server | profile | job | seconds | writes, p50 / p99 ms | reads, p50 / p99 ms | failed | elections | device reads | device writes | flushes |
|---|---|---|--:|--:|--:|--:|--:|--:|--:|--:|`;

const options = parseOptions(process.argv.slice(2));
const missing = missingForDevices();
if (missing !== undefined) {
  console.log(`skipped: the benchmark of disks needs ${missing}`);
  process.exit(0);
}
restartWithOwnMounts();

const workDir = join(import.meta.dirname, '../../.cache/bench', `disks-${process.pid}`);
const certificates = new CertificateFolder();
const rows: Row[] = [];
const failures: string[] = [];
let rig: Rig | undefined;
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(130));
process.once('exit', (status) => {
  rig?.closeDevices();
  certificates.remove();
  if (status === 1) console.error(`the members' logs are in ${workDir}`);
  else rmSync(workDir, { recursive: true, force: true });
});

const specs = options.server.map((kind) => (kind === 'quorate' ? quorateSpec(workDir) : etcdSpec()));
if (options.baseline !== undefined) specs.push(baselineSpec(workDir, resolve(options.baseline)));
console.log(`${specs.map(({ contender, version }) => `${contender} ${version}`).join(', ')}\n\n${HEADER}`);
for (const spec of await tlsSwitch(certificates)(specs, options.tls ? 'mutual' : 'off')) await runJobs(spec);
process.exit(printVerdicts() ? 0 : 1);

async function runJobs(spec: ServerSpec): Promise<void> {
  for (const job of options.job) {
    const { goal, isOwn = false, run }: Job = JOBS[job];
    if (isOwn && spec.kind === 'etcd') continue;
    for (const profile of options.profile) {
      try {
        const figures = await run(rig ?? (await startRig(spec)), PROFILES[profile]);
        const row = { server: spec.contender, profile, job, goal, ...figures };
        rows.push(row);
        console.log(rowText(row));
      } catch (error) {
        failures.push(`FAILED  ${spec.contender} did not complete ${job} on ${profile}: ${messageOf(error)}`);
        console.error(failures.at(-1));
        await stopRig();
      }
    }
  }
  await stopRig();
}

async function startRig(spec: ServerSpec): Promise<Rig> {
  const dir = join(workDir, `${spec.contender}-${failures.length}`);
  mkdirSync(dir, { recursive: true });
  rig = new Rig(spec, dir, options);
  await rig.fill();
  return rig;
}

async function stopRig(): Promise<void> {
  await rig?.stop();
  rig = undefined;
}

function rowText({ server, profile, job, seconds, writeMs, readMs, errors, elections, requests }: Row): string {
  const latency = ({ p50, p99 }: Percentiles): string => `${p50.toFixed(1)} / ${p99.toFixed(1)}`;
  const volume = (count: number, bytes: number): string => `${count} (${Math.round(bytes / 1e6)} MB)`;
  const { reads, readBytes, writes, writtenBytes, flushes } = requests;
  const clients = [latency(writeMs), latency(readMs), errors.length, elections];
  const device = [volume(reads, readBytes), volume(writes, writtenBytes), flushes];
  return `| ${[server, profile, job, seconds.toFixed(1), ...clients, ...device].join(' | ')} |`;
}

/** Returns false if a job or a check has failed. */
function printVerdicts(): boolean {
  const verdicts = rows
    .filter(({ server }) => server === 'quorate')
    .flatMap((row) => verdictsOf(row, rows).map((verdict) => ({ ...verdict, row })))
    .filter(({ check }) => options.timing || (check !== 'latency' && check !== 'duration'));
  for (const [check, group] of Map.groupBy(verdicts, (verdict) => verdict.check)) {
    console.log(`\n${check}: ${group.filter(({ result }) => result === 'ok').length} of ${group.length} ok`);
    for (const { result, row, detail } of group)
      console.log(`${result.padEnd(7)} ${row.job} on ${row.profile}: ${detail}`);
  }
  for (const failure of failures) console.log(`\n${failure}`);
  return failures.length === 0 && verdicts.every(({ result }) => result !== 'FAILED');
}
