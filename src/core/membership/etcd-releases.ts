/** Which releases of etcd may share a cluster with quorate. */
import { minorOf } from './versions.ts';

/** The oldest release that is tested beside quorate. kubeadm 1.30 installs it. */
const OLDEST_PEER = '3.5.12';
/** Earlier releases of each series apply some writes that quorate rejects (docs/migrate-from-etcd.md). */
const FIXED_RELEASES = ['3.5.36', '3.6.14', '3.7.1'];

/** The oldest release that an etcd member of this version must have beside quorate; undefined if it has. */
export function neededUpgrade(version: string, hasAuth: boolean): string | undefined {
  return hasAuth ? fixedRelease(version) : isBelow(version, OLDEST_PEER) ? OLDEST_PEER : undefined;
}

/** Why this etcd must not run beside quorate with authentication; undefined if it may. `remedy` precedes a version. */
export function divergenceUnderAuth(who: string, version: string, remedy: string): string | undefined {
  const fixed = fixedRelease(version);
  if (fixed === undefined) return undefined;
  return `${who} runs etcd ${version}, which can diverge from quorate while authentication is on: ${remedy} ${fixed} or later`;
}

/** The next release that applies every write as quorate does; undefined if this one does. */
export function fixedRelease(version: string): string | undefined {
  const fixed = FIXED_RELEASES.find((each) => minorOf(each) >= minorOf(version));
  return fixed !== undefined && isBelow(version, fixed) ? fixed : undefined;
}

function isBelow(version: string, other: string): boolean {
  const patchOf = (text: string): number => parseInt(text.split('.')[2] ?? '0', 10);
  return (minorOf(version) - minorOf(other) || patchOf(version) - patchOf(other)) < 0;
}
