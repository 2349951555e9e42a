/**
 * The work of a member that has set its database aside. It asks its peers for a state, and verifies its own database again,
 * because the fault may have passed, and all members may be waiting for each other.
 */
import { join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import type { MemberState } from '../bootstrap/member-state.ts';
import { mayResume } from '../bootstrap/repair/repair-record.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { Raft } from '#core/raft/raft.ts';
import type { Server } from '#server/core.ts';
import type { Restart, StateWait } from '#server/integrity/integrity.ts';
import type { ReceivedNote } from '#server/peers/notes.ts';
import type { PeerSources } from '#server/integrity/peer-sources.ts';
import { StateRequest } from '#server/integrity/state-request.ts';
import type { Verifier } from '#server/integrity/verifier.ts';
import { DAMAGED_FILE } from '#adapters/storage/database-files.ts';

const VERIFY_PAUSE_MS_MIN = 3000;
/** Verifications take at most this share of the time. */
const VERIFY_SHARE = 0.2;

export interface AwaitedStateDeps {
  readonly server: Pick<Server, 'clock' | 'disk' | 'memberId' | 'transport'>;
  readonly raft: Raft;
  readonly state: MemberState;
  /** The log continues from a state at this index or a later one. */
  readonly indexMin: number;
  readonly differing: readonly bigint[];
  readonly verifier: Verifier | undefined;
  readonly logger: Logger;
  readonly askPeers: () => Promise<PeerSources>;
  readonly restart: Restart;
}

export class AwaitedState implements StateWait {
  readonly indexMin: number;
  readonly #deps: AwaitedStateDeps;
  readonly #request: StateRequest;
  /** The monotonic time of the next verification; Infinity while one is running. */
  #verifyAtMs: number;
  #isAsking = false;
  #hasEnded = false;

  constructor(deps: AwaitedStateDeps) {
    const { server, raft, state, indexMin, logger } = deps;
    this.indexMin = indexMin;
    this.#deps = deps;
    this.#verifyAtMs = server.clock.monotonicMs() + VERIFY_PAUSE_MS_MIN;
    this.#request = new StateRequest({
      memberId: server.memberId,
      transport: server.transport,
      logger,
      indexMin,
      differing: deps.differing,
      sources: state.repairs.pending?.majority?.map((id) => BigInt(`0x${id}`)),
      liveLeader: () => (raft.hearsLeader ? raft.leader : undefined),
      onUnsupported: () => void this.#giveUpLog(),
    });
  }

  tick(): void {
    const { server, state } = this.#deps;
    this.#request.tick();
    const isDue = mayResume(state.repairs) && server.clock.monotonicMs() >= this.#verifyAtMs;
    // Opening a file on a stalled disk would block this thread.
    if (isDue && !server.disk.isStalled) void this.#verifyAgain();
  }

  receive(note: ReceivedNote): void {
    this.#request.receive(note);
  }

  end(): void {
    this.#hasEnded = true;
  }

  async #verifyAgain(): Promise<void> {
    const { server, state, verifier, logger, restart } = this.#deps;
    const startMs = server.clock.monotonicMs();
    const path = join(state.directory.databaseDir, DAMAGED_FILE);
    this.#verifyAtMs = Infinity;
    try {
      if (verifier === undefined || !state.directory.files.exists(path)) return;
      const finding = await verifier.verifyFile(path);
      if (this.#hasEnded) return;
      if (finding === undefined) return restart('the database that was set aside is sound');
      // The start has already tried to rebuild a database that it could read.
      const wasUnreadable = state.repairs.pending?.setAside === 'unreadable';
      if (wasUnreadable && finding.isUnreadable !== true && finding.areRevisionsSound === true) {
        const record = (): void => state.repairs.advance('replacing', 'damaged');
        return restart('the revisions of the database that was set aside are sound', record);
      }
    } catch (error) {
      logger.warn('failed to verify the database that was set aside', { error: messageOf(error) });
    }
    const endMs = server.clock.monotonicMs();
    this.#verifyAtMs = endMs + Math.max(VERIFY_PAUSE_MS_MIN, (endMs - startMs) / VERIFY_SHARE);
  }

  /** The start decides. Asking the peers here only avoids a restart that would change nothing. */
  async #giveUpLog(): Promise<void> {
    const { state, logger, askPeers, restart } = this.#deps;
    if (state.repairs.pending?.setAside === 'unreadable') {
      if (this.#isAsking) return;
      this.#isAsking = true;
      const { log } = await askPeers();
      this.#isAsking = false;
      if (!log || this.#hasEnded) return;
    }
    logger.warn('no peer supplies its state: restarting, so that the leader sends a snapshot');
    restart('the leader sends no snapshot while the log matches', () => state.repairs.advance('discarding-log'));
  }
}
