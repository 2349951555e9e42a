/**
 * Keeps a sole member from serving a volume that is older than its backup.
 *
 * The comparison runs before the member starts. If the backup is unreachable or empty then, it runs before the writer
 * writes anything.
 */
import type { Generation } from '#adapters/backup/catalog.ts';
import { readHistories } from '#adapters/backup/histories.ts';
import { locationOf } from '#adapters/backup/local-record.ts';
import { findConflict, supersede, type Conflict, type LocalHistory } from '#adapters/backup/lineage.ts';
import { ifReadable } from '#core/base/read-failure.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { listWithin } from '../restore/list-within.ts';
import { soleVoterHistory } from '../restore/local-history.ts';
import type { ListBackup } from './backup-overview.ts';
import type { LocalMember } from './local-member.ts';
import { DataDirectory } from '../bootstrap/directory/data-directory.ts';
import { ALL } from '../bootstrap/directory/markers.ts';

/** How long a silent backup delays the start of a member that has data. */
const LIST_TIMEOUT_MS = 10_000;

export interface StaleDataCheckDeps {
  readonly config: ServerConfig;
  readonly files: FileSystem;
  readonly logger: Logger;
  readonly onFatal: (what: string, error: Error) => void;
}

type Listed = (generations: readonly Generation[]) => Promise<void>;

/** The backup that the data is compared with. */
interface Compared {
  readonly url: string;
  readonly keepLocalData?: boolean;
  /** The member writes its backup there. */
  readonly writesHere: boolean;
}

export class StaleDataCheck {
  readonly #deps: StaleDataCheckDeps;
  readonly #directory: DataDirectory;
  /** Work that waits until the writer is about to write. */
  #deferred: Listed | undefined;
  /** Once set, the writer never writes. */
  #refusal: Error | undefined;

  constructor(deps: StaleDataCheckDeps) {
    this.#deps = deps;
    this.#directory = new DataDirectory(deps.files, deps.config);
  }

  /** Call after the member is opened and before it starts. Rejects if its data is stale. `listOwn` lists --backup-to. */
  async beforeStart(member: LocalMember, listOwn: ListBackup | undefined, signal: AbortSignal): Promise<void> {
    const { config, files, logger } = this.#deps;
    if (member.state.isBootstrap === true) this.#directory.write('backupHistory', { began: 'empty' });
    const backup = comparedBackup(config);
    // The start has just looked at the backup of a member that bootstraps.
    const local = member.state.isBootstrap === true ? undefined : soleVoterHistory(member.state, files, config.walDir);
    if (backup === undefined || local === undefined) {
      if (this.#directory.read('superseded') === ALL)
        this.#deferred = (listed) => Promise.resolve(this.#supersede(listed));
      return;
    }
    let generations: readonly Generation[] = [];
    try {
      // The writer's own thread keeps a hung mount, and a bucket's client, away from the main thread.
      generations = await (config.restoreFrom === undefined && listOwn !== undefined
        ? listOwn(AbortSignal.any([signal, AbortSignal.timeout(LIST_TIMEOUT_MS)]))
        : listWithin(backup.url, LIST_TIMEOUT_MS, signal));
    } catch (error) {
      signal.throwIfAborted();
      logger.warn('cannot reach the backup: starting without checking whether it is newer than the data directory', {
        from: redactUrl(backup.url),
        error: messageOf(error),
      });
    }
    // An empty destination may be the mount point of a volume that comes later.
    if (generations.length === 0) {
      if (backup.writesHere) this.#deferred = this.#lateCheck(member, local, backup);
      return;
    }
    const refusal = await this.#compare(generations, local, backup);
    if (refusal !== undefined) throw refusal;
  }

  /** Call with the listing on which the writer is about to act. Rejects if it must not write. */
  async beforeWriting(generations: readonly Generation[]): Promise<void> {
    await this.#deferred?.(generations);
    this.#deferred = undefined;
    if (this.#refusal !== undefined) throw this.#refusal;
  }

  #lateCheck({ raft, state }: LocalMember, local: LocalHistory, backup: Compared): Listed {
    const firstTerm = state.hardState.term + 1;
    return async (generations) => {
      // After another election the cluster may have grown, and another leader may have extended the backup.
      if (raft.term > firstTerm && this.#directory.read('superseded') !== ALL) return;
      this.#refusal = await this.#compare(generations, local, backup);
      if (this.#refusal !== undefined) this.#deps.onFatal('the backup is newer than the data', this.#refusal);
    };
  }

  /** Resolves to the reason why the member must not serve, if there is one. */
  async #compare(
    generations: readonly Generation[],
    local: LocalHistory,
    backup: Compared,
  ): Promise<Error | undefined> {
    const { config, logger } = this.#deps;
    const recorded = this.#directory.read('superseded') ?? {};
    if (recorded === ALL) {
      this.#supersede(generations);
      return undefined;
    }
    // A dismissed history was given up, even if this disk is an older state of it.
    const histories = readHistories(generations);
    const dismissed = histories.filter(({ state }) => state === 'dismissed');
    const ownId = ifReadable(() => this.#directory.read('backupHistory'))?.id ?? '';
    const conflict = await findConflict(generations, local, {
      superseded: { ...recorded, ...supersede(dismissed.flatMap((each) => each.generations)) },
      isAutomaticRestore: this.#directory.read('automaticRestore') !== undefined,
      writesHere: backup.writesHere,
      own: histories.find(({ ids }) => ids.includes(ownId)),
      // Without --restore-from, a test restore at the same destination must not stop the member.
      isOwnOnly: config.restoreFrom === undefined,
    });
    if (backup.keepLocalData !== true) return conflict && staleDataError(conflict, config, this.#directory, backup);
    if (conflict === undefined) {
      logger.warn('--restore-keep-local-data is not needed: remove it, because it would let stale data be served');
      return undefined;
    }
    logger.warn('--restore-keep-local-data: starting with data that is older than the backup', {
      generation: conflict.generation,
      backupRevision: conflict.end.revision,
    });
    if (conflict.kind === 'empty') this.#directory.write('backupHistory', { began: 'empty' });
    else this.#directory.chooseOverBackup();
    this.#supersede(generations);
    return undefined;
  }

  #supersede(generations: readonly Generation[]): void {
    this.#directory.write('superseded', supersede(generations));
    this.#deps.logger.info("recorded the operator's choice of this data over the backup's existing generations", {
      generations: generations.length,
    });
  }
}

function comparedBackup({ backup, restoreFrom, unsafeNoFsync }: ServerConfig): Compared | undefined {
  if (restoreFrom !== undefined)
    return {
      ...restoreFrom,
      writesHere: backup !== undefined && locationOf(backup.to) === locationOf(restoreFrom.url),
    };
  // Such a disk is behind its backup after an ordinary power cut.
  if (backup === undefined || (unsafeNoFsync && backup.keepLocalData !== true)) return undefined;
  return { ...backup, url: backup.to, writesHere: true };
}

function staleDataError(
  { kind, generation, end }: Conflict,
  { restoreFrom }: ServerConfig,
  directory: DataDirectory,
  from: Compared,
): Error {
  const { dataDir, memberDir, walDir } = directory;
  const reason = {
    ahead: `generation ${generation} has entries that the directory lacks`,
    continued: `the later generation ${generation} continued from it`,
    empty: `the directory never held a key, but generation ${generation} does`,
  }[kind];
  const dirs = walDir.startsWith(`${memberDir}/`) ? memberDir : `${memberDir} and the WAL files in ${walDir}`;
  return new Error(
    `the data in ${dataDir} is older than the backup at ${redactUrl(from.url)}: ${reason} ` +
      `(revision ${end.revision} at ${new Date(end.timeMs).toISOString()}). To restore the backup, move ${dirs} away` +
      `${restoreFrom === undefined ? ', and run `quorate restore`' : ''}; ` +
      `to keep this data and give up the newer writes, start once with --restore-keep-local-data`,
  );
}
