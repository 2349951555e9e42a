/** The command line of `npm run bench:disks`. */
import yargs from 'yargs';
import type { ServerKind } from '../servers/server.ts';
import { type JobName, JOBS } from './jobs.ts';
import { type ProfileName, PROFILES } from './profiles.ts';
import type { RigSettings } from './rig.ts';

export interface Options extends RigSettings {
  readonly profile: readonly ProfileName[];
  readonly job: readonly JobName[];
  readonly server: readonly ServerKind[];
  readonly baseline: string | undefined;
  readonly tls: boolean;
  readonly timing: boolean;
}

interface Option<T> {
  readonly describe: string;
  readonly default: string;
  readonly coerce: (given: unknown) => T;
}

function list<T extends string>(what: string, all: readonly T[], chosen = all): Option<T[]> {
  const coerce = (given: unknown): T[] => {
    const names = String(given).split(',');
    const unknown = names.find((name) => !all.includes(name as T));
    if (unknown !== undefined)
      throw new Error(`unknown ${what} ${JSON.stringify(unknown)}: choose from ${all.join(', ')}`);
    return all.filter((name) => names.includes(name));
  };
  return { describe: `Comma-separated: ${all.join(', ')}`, default: chosen.join(), coerce };
}

function positive(describe: string, usual: number): Option<number> {
  const coerce = (given: unknown): number => {
    if (Number.isFinite(Number(given)) && Number(given) > 0) return Number(given);
    throw new Error(`${describe} must be a positive number, not ${JSON.stringify(given)}`);
  };
  return { describe, default: String(usual), coerce };
}

export function parseOptions(args: readonly string[]): Options {
  const jobs = Object.keys(JOBS) as JobName[];
  const usualJobs = jobs.filter((job) => job !== 'growth' && job !== 'physical-compaction');
  return yargs(args)
    .scriptName('npm run bench:disks --')
    .options({
      profile: list('profile', Object.keys(PROFILES) as ProfileName[]),
      job: list('job', jobs, usualJobs),
      server: list<ServerKind>('server', ['quorate', 'etcd']),
      baseline: { type: 'string', describe: 'A further server: another checkout, or a built package' },
      megabytes: positive('The size of the live values', 500),
      'writes-per-second': positive('The write rate', 30),
      seconds: positive('The time of a measurement that has no end of its own', 10),
      tls: { type: 'boolean', default: true, describe: 'Mutual TLS on all connections' },
      timing: { type: 'boolean', default: true, describe: 'Judge the timing goals. Use --no-timing on a busy machine' },
    })
    .version(false)
    .showHelpOnFail(false)
    .strict()
    .parseSync();
}
