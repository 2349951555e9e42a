import { execFile, execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { currentFlags } from './etcd-flags.ts';
import { type Command, type ServerOptions, ServerProcess } from './server-process.ts';

const REPO = join(dirname(fileURLToPath(import.meta.url)), '../..');
/** Where scripts/fetch-etcd.sh puts etcd 3.5. */
const FETCHED_ETCD_DIR = join(REPO, '.cache/etcd/usr/bin');

const TOOLS = ['etcd', 'etcdctl', 'etcdutl'] as const;
export type EtcdTool = (typeof TOOLS)[number];

/** The folder with etcd's three programs: ETCD_BIN_DIR, else that of scripts/fetch-etcd.sh, else one on the PATH. */
export function etcdBinDir(): string | undefined {
  const dirs = [process.env['ETCD_BIN_DIR'] ?? '', FETCHED_ETCD_DIR, ...(process.env['PATH'] ?? '').split(delimiter)];
  return dirs.find((dir) => dir !== '' && TOOLS.every((tool) => existsSync(join(dir, tool))));
}

export function etcdToolPath(tool: EtcdTool): string {
  const dir = etcdBinDir();
  if (dir === undefined) throw new Error(NO_ETCD);
  return join(dir, tool);
}

let series: string | undefined;

/** The installed etcd's major and minor version, e.g. `3.5`. Requires that etcd is installed. */
export function etcdSeries(): string {
  series ??= /^etcd Version: (\d+\.\d+)\./.exec(
    execFileSync(etcdToolPath('etcd'), ['--version'], { encoding: 'utf8' }),
  )?.[1];
  if (series === undefined) throw new Error(`${etcdToolPath('etcd')} did not print its version`);
  return series;
}

/** The installed etcd's version, e.g. `3.5.30`; empty without one. */
export function etcdVersion(): string {
  if (etcdBinDir() === undefined) return '';
  return /Version: (\S+)/.exec(execFileSync(etcdToolPath('etcd'), ['--version'], { encoding: 'utf8' }))?.[1] ?? '';
}

/** Whether the real etcd is of this series (`3.6`) or a later one. */
export function etcdIsAtLeast(series: string): boolean {
  const [major, minor] = etcdSeries().split('.').map(Number) as [number, number];
  const [wantedMajor, wantedMinor] = series.split('.').map(Number) as [number, number];
  return major === wantedMajor ? minor >= wantedMinor : major > wantedMajor;
}

export const NO_ETCD =
  'needs etcd, etcdctl and etcdutl on the PATH or in ETCD_BIN_DIR (https://github.com/etcd-io/etcd/releases)';

export function etcdCommand(): Command {
  return { kind: 'etcd', file: etcdToolPath('etcd'), args: [] };
}

/** etcd 3.5, whatever ETCD_BIN_DIR holds. `npm test` does not fetch it if that variable is set, so this may download it. */
export async function fetchEtcd35(): Promise<Command> {
  const env = { ...process.env, ETCD_BIN_DIR: '' };
  await promisify(execFile)('bash', [join(REPO, 'scripts/fetch-etcd.sh')], { env });
  return { kind: 'etcd', file: join(FETCHED_ETCD_DIR, 'etcd'), args: [] };
}

/** The folder with etcd 3.5's programs: ETCD_3_5_BIN_DIR, else that of scripts/fetch-etcd.sh. */
export async function etcd35BinDir(): Promise<string> {
  return process.env['ETCD_3_5_BIN_DIR'] ?? dirname((await fetchEtcd35()).file);
}

/** The flags under the names that the installed etcd accepts. */
export function etcdFlags(flags: readonly string[]): readonly string[] {
  return etcdIsAtLeast('3.6') ? currentFlags(flags) : flags;
}

export function startEtcd(options: ServerOptions = {}): Promise<ServerProcess> {
  return ServerProcess.start(etcdCommand(), { ...options, flags: etcdFlags(options.flags ?? []) });
}
