/** Runs h2load (Debian package nghttp2-client), which sends identical calls on each connection. */
import { spawn, spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { clientTls, clientUrl } from './client-tls.ts';
import { killAtExit } from '../../scripts/cluster/member-process.ts';
import { type LogEntry, parseLog, parseSummary, type H2loadSummary } from './h2load-output.ts';

export function h2loadVersion(): string {
  const { stdout, error } = spawnSync('h2load', ['--version'], { encoding: 'utf8' });
  if (error !== undefined) throw new Error('h2load is not installed: apt-get install nghttp2-client');
  return stdout.trim();
}

export interface H2loadRun {
  readonly port: number;
  readonly path: string;
  /** The gRPC frame that every request sends. */
  readonly body: Uint8Array;
  readonly connections: number;
  readonly streamsPerConnection: number;
  /** The directory for the request body and the log. */
  readonly dir: string;
  /** Either a number of requests, all connections together, or a time. */
  readonly amount: { readonly requests: number } | { readonly durationMs: number };
  /** Logging each request costs h2load 25% of its throughput. Disable it to measure the rate of a faster server. */
  readonly isLogged?: boolean;
}

export interface H2loadResult {
  readonly summary: H2loadSummary;
  /** Empty unless `isLogged` is set. */
  readonly log: readonly LogEntry[];
}

const LONGER = 10;
const ATTEMPTS = 3;
/** With TLS, h2load never exits if its duration ends before all connections are established. */
const SECURE_MS_MIN = 1000;

/**
 * Rejects on a transport or HTTP error. A sub-second load makes no request if the machine stalls for that long; it is
 * then repeated with ten times the duration.
 */
export async function h2load(run: H2loadRun): Promise<H2loadResult> {
  let { amount } = run;
  for (let attempt = 1; ; attempt++) {
    const result = await h2loadOnce({ ...run, amount });
    if (result.summary.succeeded > 0 || !('durationMs' in amount) || attempt === ATTEMPTS) return result;
    amount = { durationMs: LONGER * amount.durationMs };
  }
}

async function h2loadOnce(run: H2loadRun): Promise<H2loadResult> {
  const bodyFile = join(run.dir, 'h2load-body');
  const logFile = join(run.dir, 'h2load-log');
  await Promise.all([writeFile(bodyFile, run.body), writeFile(logFile, '')]);
  const output = await outputOf('h2load', [
    `--clients=${run.connections}`,
    `--max-concurrent-streams=${run.streamsPerConnection}`,
    'durationMs' in run.amount ? `--duration=${durationMs(run.amount)}ms` : `--requests=${run.amount.requests}`,
    `--data=${bodyFile}`,
    ...(run.isLogged === false ? [] : [`--log-file=${logFile}`]),
    '--header=content-type: application/grpc',
    '--header=te: trailers',
    `${clientUrl(run.port)}${run.path}`,
  ]);
  const summary = parseSummary(output);
  if (summary.failed > 0) throw new Error(`${summary.failed} requests of h2load failed\n${output}`);
  return { summary, log: parseLog(await readFile(logFile, 'latin1')) };
}

function durationMs({ durationMs: wanted }: { readonly durationMs: number }): number {
  return clientTls() === undefined ? wanted : Math.max(wanted, SECURE_MS_MIN);
}

function outputOf(command: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    killAtExit(child);
    let output = '';
    const take = (chunk: Buffer): void => {
      output += chunk.toString('latin1');
    };
    child.stdout.on('data', take);
    child.stderr.on('data', take);
    child.once('error', reject);
    child.once('close', (code, signal) => {
      if (code === 0) resolve(output);
      else reject(new Error(`${command} ended with ${signal ?? `code ${code}`}\n${output}`));
    });
  });
}
