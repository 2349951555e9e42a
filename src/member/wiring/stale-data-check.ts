/**
 * Keeps a sole member with --restore-from from serving a volume that is older than its backup, and from making that state the newest one in
 * the backup.
 *
 * The comparison runs before the member starts. If the backup is unreachable then, it runs on the writer's first listing, before the writer
 * has written anything.
 */
import type { Generation } from '#adapters/backup/catalog.ts';
import { findConflict, supersede, type Conflict, type LocalHistory } from '#adapters/backup/lineage.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { RestoreFromConfig } from '#adapters/config/backup-config.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { FileSystem } from '#core/ports/file-system.ts';
import type { Logger } from '#core/ports/logger.ts';
import { listWithin } from '../restore/list-within.ts';
import { soleVoterHistory } from '../restore/local-history.ts';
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

export class StaleDataCheck {
  readonly #deps: StaleDataCheckDeps;
  readonly #directory: DataDirectory;
  /** Work that waits for the writer's first listing. */
  #deferred: Listed | undefined;
  /** Once set, the writer never gets a listing. */
  #refusal: Error | undefined;

  constructor(deps: StaleDataCheckDeps) {
    this.#deps = deps;
    this.#directory = new DataDirectory(deps.files, deps.config);
  }

  /** Call after the member is opened and before it starts. Rejects if its data is stale. */
  async beforeStart(member: LocalMember, signal: AbortSignal): Promise<void> {
    const { config, files, logger } = this.#deps;
    const { restoreFrom: from } = config;
    const local = from && soleVoterHistory(member.state, files, config.walDir);
    if (from === undefined || local === undefined) {
      if (this.#directory.read('superseded') === ALL)
        this.#deferred = (listed) => Promise.resolve(this.#supersede(listed));
      return;
    }
    let generations: Generation[];
    try {
      generations = await listWithin(from.url, LIST_TIMEOUT_MS, signal);
    } catch (error) {
      signal.throwIfAborted();
      logger.warn('cannot reach the backup: starting without checking whether it is newer than the data directory', {
        from: redactUrl(from.url),
        error: messageOf(error),
      });
      if (from.keepLocalData === true) this.#directory.write('superseded', ALL);
      if (writesTo(config, from)) this.#deferred = this.#lateCheck(member, local, from);
      return;
    }
    const refusal = await this.#compare(generations, local, from);
    if (refusal !== undefined) throw refusal;
  }

  /** Call with each listing before the writer sees it. Rejects if the writer must not write. */
  async onWriterListing(generations: readonly Generation[]): Promise<void> {
    await this.#deferred?.(generations);
    this.#deferred = undefined;
    if (this.#refusal !== undefined) throw this.#refusal;
  }

  #lateCheck({ raft, state }: LocalMember, local: LocalHistory, from: RestoreFromConfig): Listed {
    const firstTerm = state.hardState.term + 1;
    return async (generations) => {
      // After another election the cluster may have grown, and another leader may have extended the backup.
      if (raft.term > firstTerm && this.#directory.read('superseded') !== ALL) return;
      this.#refusal = await this.#compare(generations, local, from);
      if (this.#refusal !== undefined) this.#deps.onFatal('the backup is newer than the data', this.#refusal);
    };
  }

  /** Resolves to the reason why the member must not serve, if there is one. */
  async #compare(
    generations: readonly Generation[],
    local: LocalHistory,
    from: RestoreFromConfig,
  ): Promise<Error | undefined> {
    const { config, logger } = this.#deps;
    const superseded = this.#directory.read('superseded') ?? {};
    if (superseded === ALL) {
      this.#supersede(generations);
      return undefined;
    }
    const conflict = await findConflict(generations, local, {
      superseded,
      isAutomaticRestore: this.#directory.read('automaticRestore') !== undefined,
      writesHere: writesTo(config, from),
    });
    if (from.keepLocalData !== true) return conflict && staleDataError(conflict, this.#directory, from);
    if (conflict === undefined) {
      logger.warn('--restore-keep-local-data is not needed: remove it, because it would let stale data be served');
      return undefined;
    }
    logger.warn('--restore-keep-local-data: starting with data that is older than the backup', {
      generation: conflict.generation,
      backupRevision: conflict.end.revision,
    });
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

function staleDataError({ kind, generation, end }: Conflict, directory: DataDirectory, from: RestoreFromConfig): Error {
  const { dataDir, memberDir, walDir } = directory;
  const reason = {
    ahead: `generation ${generation} has entries that the directory lacks`,
    continued: `the later generation ${generation} continued from it`,
    empty: `the directory never held a key, but generation ${generation} does`,
  }[kind];
  const dirs = walDir.startsWith(`${memberDir}/`) ? memberDir : `${memberDir} and the WAL files in ${walDir}`;
  return new Error(
    `the data in ${dataDir} is older than the backup at ${redactUrl(from.url)}: ${reason} ` +
      `(revision ${end.revision} at ${new Date(end.timeMs).toISOString()}). To restore the backup, move ${dirs} away; ` +
      `to keep this data and give up the newer writes, start once with --restore-keep-local-data`,
  );
}

/** Whether --backup-to names the same folder, or the same bucket and prefix, as --restore-from. */
function writesTo({ backup }: ServerConfig, from: RestoreFromConfig): boolean {
  const location = (text: string): string => {
    const url = URL.parse(text);
    return url === null ? text : `${url.protocol}//${url.host}${url.pathname.replace(/\/+$/, '')}`;
  };
  return backup !== undefined && location(backup.to) === location(from.url);
}
