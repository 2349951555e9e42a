/** A shared file system that denies root, and that can hang or die. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { chownSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { SERVICE_UID } from '#tools/cluster/service-user.ts';
import { until } from '../support/until.ts';

/** Machines that boot later have it at /mnt/backup/share. After SIGSTOP, every access hangs; after SIGKILL, it fails. */
export async function mountFileServer(work: string): Promise<ChildProcess> {
  const [source, target] = [join(work, 'export'), join(work, 'backup/share')];
  for (const dir of [source, target]) mkdirSync(dir, { recursive: true });
  chownSync(source, SERVICE_UID, SERVICE_UID);
  // FUSE admits only the user that has mounted it, for which that user needs the capabilities.
  const user = [`--reuid=${SERVICE_UID}`, `--regid=${SERVICE_UID}`, '--clear-groups'];
  const rights = ['inh', 'ambient'].map((set) => `--${set}-caps=+sys_admin,+dac_override`);
  const options = ['-f', '--no-allow-other', '-o', 'attr_timeout=0,entry_timeout=0'];
  const server = spawn('setpriv', [...user, ...rights, 'bindfs', ...options, source, target], { stdio: 'inherit' });
  onTestFinished(() => {
    server.kill('SIGKILL');
    execFileSync('umount', ['--lazy', '--no-canonicalize', target]);
  });
  await until('the mount', () => Promise.resolve(readFileSync('/proc/self/mounts', 'utf8').includes(target)), 60_000);
  return server;
}
