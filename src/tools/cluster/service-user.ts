/** The user that runs the member under systemd, and how root acts with its rights. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Owner } from './host.ts';

export const SERVICE_USER = 'quorate';
/** A backup folder on a shared file system needs the same ID on every machine. */
export const SERVICE_UID = 2379;

export function hasSystemd(): boolean {
  return process.getuid?.() === 0 && existsSync('/run/systemd/system');
}

export function findServiceUser(): Owner | undefined {
  const idsOf = (option: string): number[] => {
    const { status, stdout } = spawnSync('id', [option, SERVICE_USER], { encoding: 'utf8' });
    return status === 0 ? stdout.trim().split(' ').map(Number) : [];
  };
  const [[uid], [gid, ...groups]] = [idsOf('-u'), idsOf('-G')];
  return uid === undefined || gid === undefined ? undefined : { uid, gid, groups };
}

/** On a new machine, the IDs that the user will get. */
export function expectedServiceUser(): Owner {
  return findServiceUser() ?? { uid: SERVICE_UID, gid: SERVICE_UID };
}

/** The arguments of `spawn`. Node cannot give a child supplementary groups, as systemd does. */
export function commandAs(user: Owner | undefined, words: readonly string[]): [string, string[], Partial<Owner>] {
  const { uid, gid, groups = [] } = user ?? {};
  if (groups.length === 0) return [words[0] ?? '', words.slice(1), { ...user }];
  return ['setpriv', [`--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join()}`, '--', ...words], {}];
}

/** For synchronous work in the user's folders, where a link must not lead root elsewhere. It applies to all threads. */
export function withRightsOf<T>(user: Owner | undefined, body: () => T): T {
  using _rights = assumeRights(user);
  return body();
}

/** Root acts as that user, in all threads, until the result is disposed. */
export function assumeRights(user: Owner | undefined): Disposable {
  using undo = new DisposableStack();
  if (user !== undefined && process.geteuid?.() === 0) {
    const [gid = 0, groups = []] = [process.getegid?.(), process.getgroups?.()];
    undo.defer(() => {
      process.seteuid?.(0);
      process.setegid?.(gid);
      process.setgroups?.(groups);
    });
    process.setgroups?.([...(user.groups ?? [])]);
    process.setegid?.(user.gid);
    process.seteuid?.(user.uid);
  }
  return undo.move();
}

/** The first folder on the way to `paths` that the user cannot enter, or file that it cannot read. A missing one passes. */
export function firstClosedTo(user: Owner, paths: readonly string[]): string | undefined {
  const all = paths.flatMap((path) => path.split('/').map((_, at, parts) => parts.slice(0, at + 1).join('/') || '/'));
  const script =
    'for p; do if [ -d "$p" ]; then [ -x "$p" ]; else [ ! -e "$p" ] || [ -r "$p" ]; fi || exec printf %s "$p"; done';
  const [file, args, ids] = commandAs(user, ['sh', '-c', script, 'sh', ...all]);
  const { stdout, error } = spawnSync(file, args, { ...ids, cwd: '/', encoding: 'utf8' });
  if (error !== undefined) throw new Error(`cannot run ${file} as the user ${SERVICE_USER}: ${error.message}`);
  return stdout || undefined;
}
