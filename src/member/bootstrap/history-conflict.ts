/**
 * What a member does about a peer with a conflicting history (server/peers/history-guard.ts). It always rejects that peer.
 *
 * It also stops, and stays stopped, if its own history may be the wrong one: if it bootstrapped the cluster alone, which it can do
 * a second time unnoticed, or if the peer is one of its own members. Any other member must not be stopped by a stranger.
 * An operator overrules the stop by choosing this history: with a restore, --force-new-cluster or `quorate keep-history`.
 */
import { relative } from 'node:path';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { clusterId } from '#core/membership/ids.ts';
import { sha1 } from '#adapters/platform/sha1.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { HistoryConflict } from '#server/peers/history-guard.ts';
import type { DataDirectory } from './directory/data-directory.ts';

type Directories = Pick<ServerConfig, 'dataDir' | 'walDir'>;

export interface ConflictDeps {
  readonly directory: DataDirectory;
  readonly self: { readonly memberId: bigint; readonly clusterId: bigint };
  readonly logger: Logger;
}

/** Returns the error to stop with, or undefined if the member keeps serving. */
export function handleConflict(
  { directory, self, logger }: ConflictDeps,
  conflict: HistoryConflict,
): Error | undefined {
  const { peerURLs, reason, isMember } = conflict;
  const peer = conflict.peer.toString(16);
  const mayBeWrong = isMember || self.clusterId === clusterId(sha1, [self.memberId]);
  if (!mayBeWrong || directory.read('authoritative') === true) {
    const fields = { 'peer-id': peer, 'peer-urls': peerURLs, reason };
    logger.warn('rejecting a peer with a conflicting history: stop it and remove its data directory', fields);
    return undefined;
  }
  // The peer chose its URLs, and the text reaches terminals.
  const text = `peer ${peer} at ${JSON.stringify(peerURLs.join())} has the same cluster ID, but ${reason}`;
  try {
    directory.write('diverged', text);
  } catch (error) {
    logger.error('cannot record the conflicting history: do not restart this member', { error });
  }
  return new Error(divergedMessage(directory, text));
}

export function divergedMessage({ dataDir, walDir }: Directories, conflict: string): string {
  const wal = relative(dataDir, walDir).startsWith('..') ? ` and the WAL directory ${walDir}` : '';
  return (
    `the history in ${dataDir} conflicts with another member's: ${conflict}. ` +
    `To rejoin that cluster, move the data directory${wal} aside and start with --initial-cluster-state=existing and an ` +
    '--initial-cluster that lists all of its members. ' +
    `To keep this history and reject that cluster, run: quorate keep-history --data-dir ${dataDir}`
  );
}
