/** Builds quorate's image on the node, imports it, and runs it once. */
import { copyFileSync, lstatSync, readlinkSync, rmSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { makeDirectory } from '../files.ts';
import { Refusal } from '../steps.ts';
import { readAdoption } from './adoption.ts';
import { programsOf } from './checks.ts';
import { BIN, SELF_TEST_COMMAND, writeImageFile } from './image-file.ts';
import { Images } from './images.ts';
import type { NodeContext } from './member.ts';

const TOOLS = ['etcdctl', 'etcdutl'];
/** Backup jobs run `kubectl exec … -- sh -c`. */
const SHELLS = ['/bin/sh', '/bin/bash'];
const KEPT_PATHS = [...TOOLS.map((tool) => join(BIN, tool)), ...SHELLS];
const LINKS_MAX = 8;

export async function buildImage(
  { host: { node }, report }: NodeContext,
  name: string,
  programDir: string,
): Promise<void> {
  const images = new Images(node);
  const manifest = node.hasMember ? node.read() : undefined;
  const work = join(node.savesDir, 'image.tmp');
  const mountPoint = join(work, 'mount');
  // An interrupted run may have left both.
  const clear = (): void => {
    images.unmount(mountPoint);
    rmSync(work, { recursive: true, force: true });
  };
  clear();
  try {
    makeDirectory(work, 0o700);
    const found = new Map<string, string>();
    for (const source of [manifest?.image, readAdoption(node).etcd?.image, name]) {
      makeDirectory(mountPoint, 0o700);
      if (source === undefined || found.size === KEPT_PATHS.length || !images.mount(source, mountPoint)) continue;
      for (const path of KEPT_PATHS) {
        const copy = join(work, basename(path));
        if (!found.has(path) && copyOut(mountPoint, path, copy)) found.set(path, copy);
      }
      images.unmount(mountPoint);
    }
    const missing = TOOLS.filter((tool) => !found.has(join(BIN, tool)));
    const needed = manifest && programsOf(manifest).find((program) => missing.includes(program));
    if (needed !== undefined)
      throw new Refusal(
        `a probe runs ${needed}, which the pod's image lacks in ${BIN}: use an httpGet probe of /livez`,
      );
    if (missing.length > 0)
      report.warn(
        `no image of this node's member has ${missing.join(' or ')}, so \`kubectl exec\` will find none in its pod`,
      );
    images.import(await writeImageFile(work, { name, programDir, tools: found }), name);
  } finally {
    clear();
  }
  try {
    images.run(name, SELF_TEST_COMMAND);
  } catch (error) {
    if (manifest?.image !== name) images.remove(name);
    throw new Refusal(
      `the new image does not run (${messageOf(error)}): remove that cause, or give --image or --image-file`,
    );
  }
}

/** A symbolic link means a path of the image, not of the node. Returns false if there is no such file. */
function copyOut(root: string, path: string, target: string, links = 0): boolean {
  const stats = lstatSync(join(root, path), { throwIfNoEntry: false });
  if (stats?.isSymbolicLink() === true && links < LINKS_MAX)
    return copyOut(root, resolve(dirname(path), readlinkSync(join(root, path))), target, links + 1);
  if (stats?.isFile() !== true) return false;
  copyFileSync(join(root, path), target);
  return true;
}
