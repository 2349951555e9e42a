/** Compares and restores what has survived, with the code of `inspect`, `snapshot save` and `restore`. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { safeText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Member } from '#core/membership/member.ts';
import { parseBackupKey } from '#adapters/backup/key.ts';
import { shadowingText, stateText, type Shadowing } from '#adapters/backup/shadowing.ts';
import { findTarget, highestRevision } from '#adapters/backup/target.ts';
import { directoryAccess as access, readMembers } from '#member/offline/offline-member.ts';
import { listWithin } from '#member/restore/list-within.ts';
import { readRaftState, restoreBackup, REVISIONS_AHEAD } from '#member/restore/restore-backup.ts';
import { restore, type RestoreOptions } from '#member/restore/restore.ts';
import type { NewIdentity, Restored, Survivors } from '../../cluster/recover.ts';
import { BACKUP, type Candidate, type Survey } from '../../cluster/recovery-plan.ts';
import { backupUrlOf, type ClusterSettings } from '../../cluster/settings.ts';
import type { Reporter } from '../../cluster/steps.ts';
import type { ListedMember } from '../../cluster/view.ts';
import { withStore } from '../data/backup-commands.ts';
import { compareBackup } from '../data/inspect-backup.ts';
import { inspect, type InspectedDirectory } from '../data/inspect.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';

const LIST_TIMEOUT_MS = 60_000;
const REHEARSAL = { name: 'rehearsal', peerUrl: 'https://localhost:2380', token: 'rehearsal' };

export class StoredSurvivors implements Survivors {
  readonly #dirs: readonly string[];
  readonly #settings: ClusterSettings;
  readonly #generation: string | undefined;
  readonly #report: Reporter;
  /** The highest revision that any directory or generation has. */
  #revisionMax = 0;
  #shadowing: Shadowing | undefined;
  #latestGeneration = '';

  constructor(dirs: readonly string[], settings: ClusterSettings, generation: string | undefined, report: Reporter) {
    this.#dirs = dirs;
    this.#settings = settings;
    this.#generation = generation;
    this.#report = report;
  }

  async survey(): Promise<Survey> {
    const paths = this.#dirs.map((dataDir) => ({ dataDir, walDir: '' }));
    const { directories, newest } = await inspect(paths, access);
    const survey = await this.#withBackup(directories, newest[0]);
    if (survey.candidates.length === 0)
      throw new Error('nothing has survived here: give a data directory, --invitation or --backup-to');
    this.#revisionMax = Math.max(this.#revisionMax, ...survey.candidates.map(({ revision = 0 }) => revision));
    return survey;
  }

  rehearse(candidate: Candidate): Promise<Restored> {
    return withTemporaryDirectory('recover', (dir) =>
      this.restore(candidate, { ...REHEARSAL, dataDir: join(dir, 'data') }),
    );
  }

  async votersOf(source: string, workDir?: string): Promise<readonly ListedMember[]> {
    if (workDir === undefined)
      return withTemporaryDirectory('recover', (dir) => this.votersOf(source, join(dir, 'copy')));
    try {
      if (source === BACKUP) {
        const latest = { source, revision: undefined, detail: '', generation: this.#latestGeneration };
        return (await this.restore(latest, { ...REHEARSAL, dataDir: workDir })).voters;
      }
      const members = await readMembers({ dataDir: source, walDir: '', workDir, committedOnly: false });
      return members.filter(({ isLearner }) => !isLearner).map(listedOf);
    } finally {
      rmSync(workDir, { recursive: true, force: true });
    }
  }

  restore(candidate: Candidate, { dataDir, name, peerUrl, token }: NewIdentity): Promise<Restored> {
    const member = {
      dataDir,
      walDir: '',
      name,
      initialCluster: [{ name, peerURLs: [peerUrl] }],
      initialClusterToken: token,
      advertisePeerURLs: [peerUrl],
    };
    return candidate.source === BACKUP ? this.#fromBackup(candidate, member) : this.#fromDirectory(candidate, member);
  }

  async #withBackup(directories: readonly InspectedDirectory[], newest: string | undefined): Promise<Survey> {
    const candidates = directories.map(candidateOf);
    const url = backupUrlOf(this.#settings);
    if (url === undefined) return { candidates, newest };
    const found = directories.find(({ dir }) => dir === newest)?.found;
    const survivor = typeof found === 'object' ? { dataDir: newest ?? '', walDir: '', ...found } : undefined;
    const read = await Promise.all([compareBackup(url, survivor), listWithin(url, LIST_TIMEOUT_MS)]).catch(messageOf);
    if (typeof read === 'string')
      return {
        candidates: [...candidates, { source: BACKUP, revision: undefined, detail: read }],
        newest: undefined,
      };
    const [backup, generations] = read;
    const { shadowing } = backup;
    this.#shadowing = shadowing;
    this.#revisionMax = highestRevision(generations);
    if (shadowing !== undefined) this.#report.warn(shadowingText(shadowing));
    const chain =
      this.#generation === undefined ? backup.chain : findTarget(generations, { generation: this.#generation });
    const generation = chain.generation.text;
    const compared = backup.chain.generation.text;
    const isSuperseded = generation !== compared;
    this.#latestGeneration = compared;
    if (isSuperseded) this.#report.warn(`generation ${compared} may be newer: ${stateText(backup.chain.end)}`);
    const detail = `${new Date(chain.end.timeMs).toISOString()}, generation ${generation}`;
    const newer = isSuperseded ? 'unknown' : directories.length === 0 ? 'backup' : backup.newer;
    return {
      candidates: [...candidates, { source: BACKUP, revision: chain.end.revision, detail, generation, isSuperseded }],
      newest: newer === 'directory' ? newest : newer === 'backup' && shadowing === undefined ? BACKUP : undefined,
    };
  }

  async #fromDirectory({ source, revision = 0 }: Candidate, member: NewMember): Promise<Restored> {
    const work = join(member.dataDir, 'recover.tmp');
    mkdirSync(work, { recursive: true, mode: 0o700 });
    const file = join(work, 'snapshot.db');
    const directory = { dataDir: source, walDir: '', workDir: join(work, 'copy'), committedOnly: false };
    const losses: string[] = [];
    await access.saveDirectory(directory, file, (line) => losses.push(line));
    // The surveyed revision would then be a false promise.
    if (losses.length > 0)
      throw new Error(`${source} is damaged (${losses.join('; ')}): choose another state, or see docs/operations.md`);
    const { voters } = await readRaftState(file);
    const bumpRevision = this.#revisionMax - revision + REVISIONS_AHEAD;
    await restore({ ...member, file, skipHashCheck: false, bumpRevision, allowOtherFiles: true });
    rmSync(work, { recursive: true });
    return { revision, voters: voters.map(listedOf) };
  }

  #fromBackup(candidate: Candidate, member: NewMember): Promise<Restored> {
    const shadowing = this.#generation === undefined ? this.#shadowing : undefined;
    if (shadowing !== undefined && shadowing.newest.generation.text === candidate.generation)
      throw new Error(`${shadowingText(shadowing)}: choose one with --generation`);
    const { backupKey } = this.#settings;
    const key =
      backupKey === undefined ? undefined : parseBackupKey('the backup key', Buffer.from(backupKey, 'base64'));
    return withStore(backupUrlOf(this.#settings) ?? '', async (store) => {
      let voters: ListedMember[] = [];
      const { revision, warnings } = await restoreBackup({
        ...member,
        store,
        key,
        access,
        exact: false,
        target: { generation: candidate.generation ?? '' },
        revisionSeen: this.#revisionMax,
        checkVoters: (found) => void (voters = found.map(listedOf)),
      });
      for (const warning of warnings) this.#report.warn(warning);
      return { revision, voters };
    });
  }
}

type NewMember = Omit<RestoreOptions, 'file' | 'skipHashCheck' | 'bumpRevision'>;

function candidateOf({ dir, found }: InspectedDirectory): Candidate {
  if (typeof found === 'string') return { source: dir, revision: undefined, detail: found };
  const detail = `cluster ${found.clusterId}, term ${found.term}, index ${found.index}`;
  return { source: dir, revision: found.revision, detail };
}

function listedOf({ id, name, peerURLs, clientURLs, isLearner }: Member): ListedMember {
  return { id: id.toString(16), name: safeText(name), peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}
