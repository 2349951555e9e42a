/** Finds the API servers' prefixes in one state of a store, with a bounded number of reads. */
import { compareBytes, startsWithBytes, successor } from '#core/base/bytes.ts';
import type { Roots } from '#core/kubernetes/roots.ts';
import { ifPermitted, keyAt, withPrefix, type History } from './history.ts';
import { isOpaque } from './objects.ts';
import { namespaceKey, scanScope, underRoot, type Keys } from './scope.ts';

const SLASH = 0x2f;
/** Limits on the keys that are read in vain: below one first path segment, and in all. */
const SEGMENT_MISSES_MAX = 16;
const MISSES_MAX = 128;
/** After a key that is no Kubernetes object, the search skips its directory of this depth. */
const SKIPPED_DEPTH = 3;

/** Adds the roots that contain `prefix` or lie below it. It reads one key of each root, and then skips that root. */
export async function findRoots(history: History, revision: number, prefix: Uint8Array, roots: Roots): Promise<void> {
  const range = withPrefix(prefix.length === 0 ? Uint8Array.of(SLASH) : prefix);
  if (range.key[0] !== SLASH) return;
  let { key } = range;
  for (let misses = 0, segmentMisses = 0; misses < MISSES_MAX && compareBytes(key, range.rangeEnd) < 0;) {
    const [kv] = (await ifPermitted(history.read({ key, rangeEnd: range.rangeEnd }, revision, 1))) ?? [];
    if (kv === undefined) return;
    const directories = directoriesOf(kv.key);
    // The key of an encrypted custom resource does not show where its root ends.
    const isFound = roots.learn(kv) || (isOpaque(kv.value) && (await probe(history, revision, directories, roots)));
    let skipped = isFound ? roots.of(kv.key) : directories[SKIPPED_DEPTH];
    if (!isFound) {
      misses++;
      const [, segment = kv.key] = directories;
      segmentMisses = startsWithBytes(key, segment) ? segmentMisses + 1 : 1;
      if (segmentMisses >= SEGMENT_MISSES_MAX) skipped = segment;
    }
    key = skipped === undefined ? successor(kv.key) : withPrefix(skipped).rangeEnd;
  }
}

/** Whether one of the directories holds Namespaces. */
async function probe(history: History, revision: number, directories: Uint8Array[], roots: Roots): Promise<boolean> {
  // A type and a namespace take at most three segments.
  for (const root of directories.slice(-4, -1)) {
    const [kv] = (await ifPermitted(history.read(withPrefix(namespaceKey({ root }, '')), revision, 1))) ?? [];
    if (kv !== undefined && roots.learn(kv)) return true;
  }
  return false;
}

/** The prefixes of the key that end in a slash, shortest first. */
function directoriesOf(key: Uint8Array): Uint8Array[] {
  return [...key.entries()].flatMap(([at, byte]) => (byte === SLASH ? [key.subarray(0, at + 1)] : []));
}

/** The roots under which some of the keys existed. For namespaces, those with the Namespace object take precedence. */
export async function rootsWith(history: History, revision: number, keys: Keys, roots: Roots): Promise<Uint8Array[]> {
  const around = roots.of(keys.prefix);
  if (around !== undefined) return [around];
  const below = roots.all.filter((root) => startsWithBytes(root, keys.prefix));
  const found = new Set<Uint8Array>();
  for (const root of below) {
    for (const name of keys.namespaces) {
      if (await ifPermitted(keyAt(history, namespaceKey({ root }, name), revision))) found.add(root);
    }
  }
  for (const root of found.size === 0 ? below : []) {
    const first = await ifPermitted(scanScope(history, underRoot(keys, root), revision).next());
    if (first?.done === false) found.add(root);
  }
  return [...found];
}
