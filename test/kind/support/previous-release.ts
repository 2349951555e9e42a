/** The files of the previous release. Building them needs the network, so scripts/kind-test/run.sh does it before the scenarios. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { PREVIOUS, releasedTree } from '../../support/released-quorate.ts';

/** Resolves to the path of its archive for x64. */
export async function previousArchive(): Promise<string> {
  const tree = await releasedTree(PREVIOUS);
  const archive = join(tree, `dist/quorate-${PREVIOUS}-linux-x64.tar.gz`);
  // The checksums are written last.
  if (!existsSync(join(tree, 'dist/SHA256SUMS')))
    execFileSync('npm', ['run', '-s', 'release', '--', 'x64'], { cwd: tree });
  return archive;
}
