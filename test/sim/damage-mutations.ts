/** Planted bugs in the detection and repair of damaged data. */
import { mutation } from './data-loss-mutations.ts';
import type { SourceMutation } from './source-mutations.ts';

export const DAMAGE_MUTATIONS: readonly SourceMutation[] = [
  mutation(
    'a block is used without verifying its checksum',
    'src/adapters/storage/database/block.ts',
    'crc32(bytes.subarray(WORD_BYTES, headBytes)) === getUint32LE(bytes, 0);',
    'true;',
  ),
  mutation(
    'zeros before later groups of the WAL count as a torn write',
    'src/adapters/storage/wal/group-search.ts',
    'if (later !== undefined) throw',
    'if (later === -1) throw',
  ),
  mutation(
    'a difference that members started with is resolved by majority',
    'src/server/integrity/divergence-check.ts',
    'return this.#deps.agreement.agreedBy(from, baselines);',
    'return true;',
  ),
  mutation(
    'members with equal lease counts are assumed to have equal leases',
    'src/server/integrity/state-summaries.ts',
    'lessor.idChecksum;',
    '0;',
  ),
  mutation(
    'an image is sent without verification',
    'src/server/peers/snapshot-dispatch.ts',
    'verifiedChunks(image, clock)',
    'image.pieces()',
  ),
  mutation(
    'a member that discards its log votes as if it never had one',
    'src/member/bootstrap/repair/repair.ts',
    'directory.markRolledBack(current.term, end);',
    'void end;',
  ),
  mutation(
    'a failed read counts as damage',
    'src/adapters/storage/database/verify.ts',
    'fault, isUnreadable: true,',
    'fault, isUnreadable: false,',
  ),
  mutation(
    'a member discards its log although no peer can supply one',
    'src/member/bootstrap/repair/plan-repair.ts',
    "return offered.log ? step : 'await-peers';",
    'return step;',
  ),
  mutation(
    'a waiting member never verifies its own database again',
    'src/member/wiring/awaited-state.ts',
    'if (isDue && !server.disk.isStalled) void this.#verifyAgain();',
    'void isDue;',
  ),
  mutation(
    'a WAL that restarts at the applied index drops its later entries',
    'src/member/bootstrap/repair/repair.ts',
    'this.#replaceWal({ ...this.#readTail(wal, applied.index), start: applied });',
    'const tail = this.#readTail(wal, applied.index);\n' +
      'this.#replaceWal({ ...tail, entries: [], hardState: { ...tail.hardState, commit: applied.index }, start: applied });',
  ),
];
