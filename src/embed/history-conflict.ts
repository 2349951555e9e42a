/**
 * What a member does about a peer with a conflicting history (server/peers/history-guard.ts).
 *
 * The member cannot know which history its clients need, so by default it stops and stays stopped. It keeps serving only if an
 * operator has chosen its history: by a restore, by --force-new-cluster or by `quorate keep-history`.
 */
import { utf8Encode } from '../base/utf8.ts';
import type { Logger } from '../ports/logger.ts';
import type { HistoryConflict } from '../server/peers/history-guard.ts';
import { historyMark, type DataDirectory } from '../storage/history-marks.ts';
import { readWhole, writeWhole } from './whole-files.ts';

/** Throws if an earlier run found a conflicting history. Changes nothing. */
export function refuseDiverged(directory: DataDirectory): void {
  const path = historyMark(directory.dataDir, 'diverged');
  if (!directory.files.exists(path)) return;
  throw divergedError(directory, Buffer.from(readWhole(directory.files, path)).toString().trim());
}

/** Returns the error to stop with, or undefined if the member keeps serving. */
export function handleConflict(directory: DataDirectory, conflict: HistoryConflict, logger: Logger): Error | undefined {
  const { files } = directory;
  const { peerURLs, reason } = conflict;
  const peer = conflict.peer.toString(16);
  if (files.exists(historyMark(directory.dataDir, 'authoritative'))) {
    const fields = { 'peer-id': peer, 'peer-urls': peerURLs, reason };
    logger.warn('rejecting a peer with a conflicting history: stop it and remove its data directory', fields);
    return undefined;
  }
  // The peer chose its URLs, and the text reaches terminals.
  const text = `peer ${peer} at ${JSON.stringify(peerURLs.join())} has the same cluster ID, but ${reason}`;
  try {
    writeWhole(files, historyMark(directory.dataDir, 'diverged'), utf8Encode(`${text}\n`));
  } catch (error) {
    logger.error('cannot record the conflicting history: do not restart this member', { error });
  }
  return divergedError(directory, text);
}

function divergedError({ dataDir }: DataDirectory, conflict: string): Error {
  return new Error(
    `the history in ${dataDir} conflicts with another member's: ${conflict}. ` +
      'To rejoin that cluster, move the data directory aside and start with --initial-cluster-state=existing and an ' +
      '--initial-cluster that lists all of its members. ' +
      `To keep this history and reject that cluster, run: quorate keep-history --data-dir ${dataDir}`,
  );
}
