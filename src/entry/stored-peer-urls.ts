/**
 * Finds the peer URLs of an embedded cluster that has run before. They are part of its membership, so members that
 * listened on other ports would wait for each other forever.
 */
import { ifReadable } from '#core/base/read-failure.ts';
import { membersIn } from '#server/raft/members-in-log.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { readWal } from '#adapters/storage/wal/recovery.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import type { KnownCluster } from '#member/bootstrap/repair/known-peers.ts';

type MemberList = Pick<KnownCluster, 'memberId' | 'members'>;

/** Returns one URL for each data directory, or undefined if none has data. Throws if the members cannot form a quorum. */
export function storedPeerUrls(dataDirs: readonly string[]): string[] | undefined {
  const directories = dataDirs.map((dataDir) => new DataDirectory(new NodeFileSystem(), { dataDir }));
  const used = directories.find((directory) => directory.hasWal());
  if (used === undefined) return undefined;
  const lists = directories.map(memberListOf);
  const members = lists.find((list) => list !== undefined)?.members;
  if (members === undefined) throw new Error(`dataDir: ${used.dataDir} has no list of members: use an empty directory`);
  const voters = members.filter(({ isLearner }) => !isLearner).length;
  const mismatch = `dataDir holds a cluster of ${members.length} members: set the option 'members' to that number`;
  if (dataDirs.length > members.length || 2 * dataDirs.length <= voters) throw new Error(mismatch);
  // A member without a list takes a URL that no other member claims.
  const unclaimed = members.filter(({ id }) => !lists.some((list) => list?.memberId === id));
  return lists.map((list) => {
    const self = list?.members.find(({ id }) => id === list.memberId) ?? unclaimed.shift();
    const url = self?.peerURLs[0];
    if (url === undefined) throw new Error(mismatch);
    return url;
  });
}

function memberListOf(directory: DataDirectory): MemberList | undefined {
  const saved = ifReadable(() => directory.read('peers'));
  if (saved !== undefined || !directory.hasWal()) return saved;
  // A member that never flushed has its peers only in the WAL.
  try {
    const { metadata, entries } = readWal(directory.files, directory.walDir, 0);
    const members = membersIn(entries);
    return members.length === 0 ? undefined : { memberId: metadata.nodeID, members };
  } catch {
    // The WAL is damaged, or its beginning was purged. Another member's list may do.
    return undefined;
  }
}
