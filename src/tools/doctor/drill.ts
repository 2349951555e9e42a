/** Judges a restore drill whose restore has completed. */
import { known, Missing, type Observed } from './facts.ts';
import { failure, ok, unknown, warning, type Finding } from './finding.ts';

export interface DrillFacts {
  readonly restored: RestoredCopy;
  /** The cluster's revision when the drill began. */
  readonly startRevision: Observed<number>;
  readonly reference: Observed<Reference>;
}

export interface RestoredCopy {
  readonly revision: number;
  readonly voterIds: readonly bigint[];
  /** The damaged objects that the restore had to avoid. */
  readonly detours: readonly string[];
  readonly compactRevision: number;
  /** Equally valid hashes: see CompactionHash.twin. */
  readonly hashes: readonly number[];
}

/** The running cluster, read after the backup was listed and before it was restored. */
export interface Reference {
  readonly revision: number;
  readonly memberIds: readonly bigint[];
  /** At the backup's revision. */
  readonly hash: Observed<{ readonly hash: number; readonly compactRevision: number }>;
}

const WRONG_BACKUP = 'check the URL and --endpoints, and list the generations with `quorate backups`';
const WRITER = 'run `quorate doctor`; with a long --backup-interval, raise --wait';

export function judgeDrill({ restored, startRevision, reference }: DrillFacts): Finding {
  const { revision, voterIds, detours, compactRevision, hashes } = restored;
  const uncompared = (reason: string, next: string): Finding =>
    unknown(`the backup restores, but could not be compared: ${reason}`, next);
  const access = 'check the connection flags; a hash needs root, and on a large database a longer --command-timeout';
  if (detours.length > 0)
    return failure(detours.join('; '), 'run `quorate backups --check`, and check the destination');
  if (reference instanceof Missing) return uncompared(reference.reason, access);
  if (!voterIds.some((id) => reference.memberIds.includes(id))) {
    return failure("this is another cluster's backup: they have no member in common", WRONG_BACKUP);
  }
  if (reference.revision < revision) {
    const evidence = `the cluster is only at revision ${reference.revision}: it has lost data, or this is another cluster's backup`;
    return failure(evidence, WRONG_BACKUP);
  }
  const expected = known(startRevision) ?? reference.revision;
  const lag = revision < expected ? `the backup has not reached the cluster's revision ${expected}` : undefined;
  const { hash } = reference;
  if (hash instanceof Missing && !hash.reason.includes('compacted')) return uncompared(hash.reason, access);
  if (hash instanceof Missing || hash.compactRevision !== compactRevision) {
    const reason = `the cluster has compacted revision ${revision}`;
    return lag === undefined ? uncompared(reason, 'repeat the drill') : uncompared(`${reason}, and ${lag}`, WRITER);
  }
  if (!hashes.includes(hash.hash)) {
    const evidence = `the data differs at revision ${revision}: hash ${hashes[0]} in the backup, ${hash.hash} in the cluster`;
    return failure(evidence, `${WRONG_BACKUP}; then run \`quorate doctor --deep\``);
  }
  const evidence = `the restored data equals the cluster's at revision ${revision} (hash ${hash.hash})`;
  if (lag !== undefined) return warning(`${evidence}, but ${lag}`, WRITER);
  return ok(`${evidence}, and has every write from before the drill`);
}
