import { statSync, unlinkSync } from 'node:fs';

/** Removes a socket file left by a killed server. The data directory lock protects the socket of a running server. */
export function removeStaleSocket(path: string): void {
  if (statSync(path, { throwIfNoEntry: false })?.isSocket() === true) unlinkSync(path);
}
