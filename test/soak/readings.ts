/** Measures what a member and the backup hold. */
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { anonymousBytes, filesBelow } from '../../bench/servers/proc.ts';
import type { ClusterMember } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import type { SoakCluster } from './cluster.ts';
import type { Readings } from './growth.ts';

export async function memberReadings(cluster: SoakCluster, { name, server }: ClusterMember): Promise<Readings> {
  const { pid, dataDir } = server;
  if (pid === undefined) throw new Error(`${name} has exited:\n${server.logTail()}`);
  const probeFile = cluster.probeFile(name);
  rmSync(probeFile, { force: true });
  server.signal('SIGWINCH');
  await until(`${name} reports its heap`, () => existsSync(probeFile));
  const files = await filesBelow(dataDir);
  const isWal = (path: string): boolean => path.startsWith(join(dataDir, 'member', 'wal'));
  return {
    ...(JSON.parse(readFileSync(probeFile, 'utf8')) as Readings),
    memory: await anonymousBytes(pid),
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
    threads: readdirSync(`/proc/${pid}/task`).length,
    files: files.length,
    database: sizeOf(files.filter((path) => !isWal(path))),
    wal: sizeOf(files.filter(isWal)),
  };
}

export async function backupReadings({ backupDir }: SoakCluster): Promise<Readings> {
  const files = await filesBelow(backupDir);
  return { 'backup size': sizeOf(files), 'backup objects': files.length };
}

/** A member may delete a file after it was listed. */
function sizeOf(paths: readonly string[]): number {
  return paths.reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
}
