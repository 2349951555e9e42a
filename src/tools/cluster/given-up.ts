/** Tells the new cluster which members a recovery has given up, so that it stops them when they return. */
import { givenUpId } from '#core/membership/given-up.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import type { ListedMember } from './view.ts';

export interface GivenUp {
  readonly voters: readonly ListedMember[];
  /** The IDs or tags of the clusters that the voters may belong to, in hexadecimal. Empty if they are unknown. */
  readonly clusters: readonly string[];
  /** Data directories that an earlier recovery may have created. What it has given up stays so. */
  readonly earlier: readonly string[];
}

/** `dataDir` is restored, and has not been started. */
export function recordGivenUp(dataDir: string, { voters, clusters, earlier }: GivenUp): void {
  const clusterIds = clusters.length === 0 ? [undefined] : clusters.map((id) => BigInt(`0x${id}`));
  const ids = voters.flatMap(({ id }) => clusterIds.map((clusterId) => givenUpId(BigInt(`0x${id}`), clusterId)));
  directoryAt(dataDir).write('givenUp', [...new Set([...ids, ...earlier.flatMap(givenUpIn)])]);
}

/** A damaged directory must not prevent the recovery. */
function givenUpIn(dataDir: string): readonly bigint[] {
  try {
    return directoryAt(dataDir).read('givenUp') ?? [];
  } catch {
    return [];
  }
}

function directoryAt(dataDir: string): DataDirectory {
  return new DataDirectory(new NodeFileSystem(), { dataDir });
}
