/** The Node releases that quorate runs on. `engines` in package.json states the same range. */

/** Returns what `version` lacks, or undefined if it is supported. */
export function nodeVersionProblem(version: string): string | undefined {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  if (major < 22 || (major === 22 && minor < 18)) return `needs Node 22.18 or newer; this is v${version}`;
  // Without process.execve, a member could neither restart for a repair nor exit while its disk hangs.
  if (major === 23 && minor < 11) return `needs Node 23.11 or newer, or Node 22 from 22.18 on; this is v${version}`;
  return undefined;
}
