/** The decisions of `recover`: which state to start from, and whether the old cluster is gone. */
import type { Growth } from '#adapters/backup/growth.ts';
import { lastRestorePoint } from '#adapters/backup/catalog.ts';
import { clusterTagOf } from '#adapters/backup/names.ts';
import { SAVE_FIRST } from '../doctor/deleted-wal.ts';
import { labelOf, type ListedMember, type MemberStatus } from './view.ts';

export const BACKUP = 'backup';

/** A surviving data directory, a snapshot file, or the backup. */
export interface Candidate {
  /** A path, or BACKUP. */
  readonly source: string;
  /** The last one that is known to be committed. undefined if the source cannot be read. */
  readonly revision: number | undefined;
  /** At the end of a directory's log. Another leader may have given the uncommitted revisions to other writes. */
  readonly lastRevision?: number | undefined;
  /** The end of its cluster's ID, as in the names of generations. For a snapshot file, that of the cluster that it would replace. */
  readonly clusterTag?: string | undefined;
  /** What it holds, or why it cannot be read. */
  readonly detail: string;
  readonly generation?: string | undefined;
  /** The operator has named a generation or a point in it, and the backup has a later state. */
  readonly isSuperseded?: boolean | undefined;
}

export interface Survey {
  readonly candidates: readonly Candidate[];
  /** The readable source with the newest state. undefined if the states cannot be ordered. */
  readonly newest: string | undefined;
}

/** `from` is the operator's choice. Returns undefined if the operator must choose. */
export function chooseCandidate(survey: Survey, from: string | undefined): Candidate | undefined {
  const { candidates, newest } = survey;
  if (from === undefined && unreadableBackup(survey) !== undefined) return undefined;
  const chosen = candidates.find(({ source }) => source === (from ?? newest));
  if (from !== undefined && chosen?.revision === undefined)
    throw new Error(`cannot recover from ${from}: ${chosen?.detail ?? 'it is not among the surviving states'}`);
  return chosen;
}

/** Why the operator must choose, and how. */
export function choiceText(survey: Survey): string {
  const backup = unreadableBackup(survey);
  if (backup === undefined)
    return 'cannot tell which state is the newest: choose one with --from, or with --generation';
  const problem = `the backup cannot be read (${backup.detail})`;
  if (survey.candidates.every(({ revision }) => revision === undefined))
    return `${problem}, and no other state can: make it reachable, or give a data directory or a snapshot`;
  return (
    `${problem}, and may hold later writes: make it reachable. ` +
    `To give those writes up, choose a state with --from${survey.newest === undefined ? '' : ` ${survey.newest}`}`
  );
}

function unreadableBackup({ candidates }: Survey): Candidate | undefined {
  return candidates.find(({ source, revision }) => source === BACKUP && revision === undefined);
}

/** The readable sources whose state may be newer than the chosen one. */
export function maybeNewer({ candidates, newest }: Survey, chosen: Candidate): string[] {
  return candidates
    .filter(({ source, revision }) => revision !== undefined && source === (newest ?? source))
    .filter(({ source, isSuperseded }) => source !== chosen.source || isSuperseded === true)
    .map(({ source }) => source);
}

/** What a recovery from `candidate` would lose. Revisions are comparable only within one history. */
export function lossOf({ revision }: Candidate, { candidates, newest }: Survey): string {
  const { revision: best, lastRevision = 0 } = candidates.find((each) => each.source === newest) ?? {};
  if (revision === undefined || best === undefined) return 'unknown';
  if (revision >= best && revision <= Math.max(best, lastRevision)) return `any write after ${revision}`;
  return revision < best ? `writes ${revision + 1} to ${best}, and any later` : `what only ${newest} holds`;
}

export interface OldVoter extends ListedMember {
  /** One of its ports accepts connections. */
  readonly responds: boolean;
  /** Why it cannot be asked, although it responds. */
  readonly problem?: string | undefined;
  /** Its own report, if it runs on a deleted WAL. */
  readonly openCopy?: Pick<MemberStatus, 'revision'> | undefined;
}

/**
 * Silence does not tell a partition from a loss, so only the operator can declare a voter gone.
 * `others` are the old cluster's voters on other machines.
 */
export function recoveryObstacles(others: readonly OldVoter[], gone: readonly string[]): string[] {
  const unnamed = others.filter(({ id, name, responds }) => !responds && !gone.includes(name) && !gone.includes(id));
  const responding = new Map(others.filter(({ responds }) => responds).map((voter) => [labelOf(voter), voter]));
  return [
    ...Array.from(responding, ([label, voter]) => respondingText(label, voter)),
    ...(unnamed.length === 0
      ? []
      : [
          `unreachable voters may only be cut off: make sure that they are off, and add --gone ${[...new Set(unnamed.map(labelOf))].join()}`,
        ]),
  ];
}

function respondingText(label: string, { problem, openCopy }: OldVoter): string {
  if (openCopy !== undefined) {
    return (
      `${label} runs on a deleted WAL at revision ${openCopy.revision}, and ${SAVE_FIRST}. ` +
      'Then stop it, and give the snapshot with the highest revision to `quorate recover`'
    );
  }
  if (problem === undefined)
    return `${label} still responds, and may hold a newer state: stop it, and compare its directory with \`quorate recover\``;
  return (
    `${label} still responds, but cannot be asked whether it has a quorum (${problem}): if the CA has changed, ` +
    'give a new invitation. Stop it only if `quorate members` there shows no quorum'
  );
}

/** `voters` are those of the replaced cluster. Earlier releases do not record which of them writes. */
export function growthText({ generation, kind }: Growth, voters: readonly ListedMember[]): string {
  const names = kind === 'replaced' ? ` (${[...new Set(voters.map(labelOf))].join(', ')})` : '';
  const writerId = generation.writers?.find(({ term }) => term === lastRestorePoint(generation)?.term)?.memberId;
  const writer =
    writerId === undefined ? '' : ` through its leader ${voters.find(({ id }) => id === writerId)?.name || writerId}`;
  return (
    `the cluster whose ID ends in ${clusterTagOf(generation.name)}${names} still writes generation ${generation.text} ` +
    `of the backup${writer}, so it has a quorum: reconnect to it, or stop its members`
  );
}
