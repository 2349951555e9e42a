/** The folder that a release archive holds. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { IMAGE_FILE } from '#tools/cluster/kubeadm/images.ts';
import { launcherScript } from '../build/launcher.ts';
import { addLibatomic } from './libatomic.ts';
import { ARCHIVE_DOCUMENTS, copyFile, copyProgram, describeNode, nodeIn, REPO } from './program-files.ts';

/** The folder beside Node with the shared libraries that a system may lack. */
const LIBRARY_DIR = 'node-libraries';

/** `packages`: a folder with node_modules for that processor. */
export function writeArchiveFolder(dir: string, packages: string, arch: string): void {
  const lib = join(dir, 'lib');
  copyProgram(lib, packages, arch);
  copyFile(nodeIn(packages, arch), join(lib, 'node'));
  describeNode(lib, packages, arch, addLibatomic(join(lib, LIBRARY_DIR), arch));
  for (const path of ARCHIVE_DOCUMENTS) cpSync(join(REPO, path), join(dir, path), { recursive: true });
  const launcher = launcherScript('"$dir/lib/node"', '$dir/lib/quorate.mjs', LIBRARY_DIR);
  writeFileSync(join(dir, 'quorate'), launcher, { mode: 0o755 });
}

/** Where `quorate adopt` looks for the image. */
export function imageFileIn(dir: string): string {
  return join(dir, 'lib', IMAGE_FILE);
}
