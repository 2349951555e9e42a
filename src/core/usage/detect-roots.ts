/** Finds Kubernetes roots that a ledger does not group by, from a few stored versions of each large prefix. */
import { prefixEnd, startsWithBytes, successor } from '../base/bytes.ts';
import { REGISTRY } from '../kubernetes/key.ts';
import { Roots } from '../kubernetes/roots.ts';
import { histLowerBound, histMain, histSub, histUserKey, HistValue } from '../mvcc/key-index.ts';
import { decodeKeyValue } from '../mvcc/key-value.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Work } from '../ports/job.ts';
import type { AccountTree } from './account-tree.ts';
import { rootOfPrefix } from './grouping.ts';

const PREFIXES_MAX = 512;
const ROOTS_MAX = 512;
/** A prefix is given up after this many values in a row that indicate no root. */
const MISSES_MAX = 4;
/** Parsing a larger value would block the event loop. */
const VALUE_BYTES_MAX = 256 * 1024;
const SKIPPED_ROWS_MAX = 256;
const UNITS_PER_SAMPLE = 1024;
const SLASH = 0x2f;

/** Reads only keys within `scope`. History counts too, so a cluster whose keys were all deleted is found. */
export function* detectRoots(tree: AccountTree, store: MvccStore, scope: Uint8Array): Work<Uint8Array[]> {
  const { grouping } = tree;
  const prefixes = [...tree.accounts()]
    .filter(
      ({ prefix, parent = tree.root }) => startsWithBytes(prefix, scope) && !grouping.isResourceType(parent.prefix),
    )
    .sort((a, b) => b.storedBytes - a.storedBytes)
    .slice(0, PREFIXES_MAX)
    .map(({ prefix }) => prefix);
  const roots = new Roots(grouping.roots[0] ?? rootOfPrefix(REGISTRY));
  for (const prefix of [scope, ...prefixes]) {
    let from: Uint8Array | undefined = prefix;
    for (let misses = 0; from !== undefined && misses < MISSES_MAX && roots.all.length < ROOTS_MAX;) {
      yield UNITS_PER_SAMPLE;
      const sample = firstValue(store, prefix, from);
      if (sample === undefined) break;
      const root = roots.learn(sample) ? roots.of(sample.key) : undefined;
      const folder = sample.key.subarray(0, sample.key.lastIndexOf(SLASH) + 1);
      misses = root === undefined ? misses + 1 : 0;
      from = root !== undefined || folder.length > prefix.length ? prefixEnd(root ?? folder) : successor(sample.key);
    }
  }
  return roots.all.filter((root) => !grouping.hasRoot(root));
}

interface Sample {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

function firstValue(store: MvccStore, prefix: Uint8Array, from: Uint8Array): Sample | undefined {
  const version = new HistValue();
  const cursor = store.reader.cursor('hist');
  try {
    let found = cursor.seek(histLowerBound(from));
    for (let rows = 0; found && rows < SKIPPED_ROWS_MAX; rows++, found = cursor.next()) {
      const row = cursor.key;
      if (!startsWithBytes(histUserKey(row), prefix)) break;
      cursor.visitValue(version);
      if (version.isTombstone || version.valueBytes > VALUE_BYTES_MAX) continue;
      const kv = store.kvAt(histMain(row), histSub(row));
      return kv && decodeKeyValue(kv);
    }
    return undefined;
  } finally {
    cursor.close();
  }
}
