/**
 * The oldest Node that quorate runs on. `engines` in package.json states the same. Besides functions that arrived up to
 * 26.4, the server relies on the security fixes of 26.15 in TLS and HTTP/2.
 */
const MAJOR_MIN = 26;
const MINOR_MIN = 15;

/** Returns what `version` lacks, or undefined if it is supported. */
export function nodeVersionProblem(version: string): string | undefined {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const isSupported = major === MAJOR_MIN ? minor >= MINOR_MIN : major > MAJOR_MIN;
  return isSupported ? undefined : `needs Node ${MAJOR_MIN}.${MINOR_MIN} or newer; this is v${version}`;
}
