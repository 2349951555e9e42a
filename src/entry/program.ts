/**
 * The root of the bundle: one script with two entry points, the command and startServer(). Neither runs any code until
 * it is called. The bundle is a script because modules cannot be loaded with a code cache. load-program.ts runs it and
 * passes in `quorateProgram`.
 */
import type { Program } from './load-program.ts';
import { openParts } from '#adapters/platform/bundle-parts.ts';
import { loadFileLockAddon } from '#adapters/platform/file-lock.ts';

declare const quorateProgram: Program;
/** Set by scripts/build.ts. */
declare const PART_FILES: Readonly<Record<string, string>>;

quorateProgram.command = async () => {
  openInstalledFiles();
  const { isServing } = await import('./main.ts');
  return isServing();
};
quorateProgram.startServer = async (options) => {
  openInstalledFiles();
  const { startServer } = await import('./embedded-server.ts');
  return startServer(options);
};

/** After this, an upgrade may remove the installed files. The other add-ons are loaded with the server's modules. */
function openInstalledFiles(): void {
  openParts(PART_FILES);
  loadFileLockAddon();
}
