/**
 * The entry point of `import 'quorate'` and `require('quorate')`. The server's code is loaded by the first
 * startServer() call.
 */
import { type LoadedProgram, loadProgram } from './load-program.ts';
import type * as api from './public-api.ts';

/** Set by scripts/build.ts. */
declare const PROGRAM_FILE: string;
declare const BUNDLE_FILE: string;

let loaded: LoadedProgram | undefined;

export const startServer: typeof api.startServer = async (options) => {
  loaded ??= loadProgram(new URL(BUNDLE_FILE, import.meta.url).href, PROGRAM_FILE);
  const server = await loaded.program.startServer(options);
  loaded.keepCodeIfNew();
  return server;
};
