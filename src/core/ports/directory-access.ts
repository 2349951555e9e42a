/**
 * Operations of subcommands on the data directory of a stopped member. They need a complete member, so the program's
 * entry point supplies the implementation.
 */
import type { AuthChange } from './auth-change.ts';

export interface DirectoryPaths {
  readonly dataDir: string;
  /** Empty: inside the data directory. */
  readonly walDir: string;
}

export interface OfflineDirectory extends DirectoryPaths {
  /** Holds a working copy, so that the data directory stays unchanged. Must not exist, and is removed afterwards. */
  readonly workDir: string;
  /**
   * Whether to use only the entries that the member knows to be committed. Later entries may have been acknowledged
   * too, because a member persists its commit index only with the next entries. A sole voter's entire log is committed.
   */
  readonly committedOnly: boolean;
}

export interface DirectorySummary {
  readonly name: string;
  readonly memberId: string;
  readonly clusterId: string;
  /** The position of the log's last entry. */
  readonly term: number;
  readonly index: number;
  readonly commitIndex: number;
  readonly revision: number;
  readonly members: readonly string[];
}

/** A Raft log entry. */
export interface LoggedEntry {
  readonly type: number;
  readonly term: number;
  readonly index: number;
  readonly data: Uint8Array;
}

/** A database in etcd's format, and the entries committed after it was taken. */
export interface DatabaseWithLog {
  /** A working directory. It must hold only the database, as `member/snap/db`. */
  readonly workDir: string;
  /** Consecutive entries, starting right after the last one that the database has applied. */
  readonly entries: AsyncIterable<readonly LoggedEntry[]>;
  /** Replay stops after the entry that creates this revision. undefined replays all entries. */
  readonly throughRevision: number | undefined;
}

export interface ReplayedChange {
  readonly revision: number;
  readonly key: Uint8Array;
  /** The encoded KeyValue; undefined for a deletion. */
  readonly kv: Uint8Array | undefined;
  /** The encoded KeyValue before the change, if the store still has it. */
  readonly previous: () => Uint8Array | undefined;
}

/** The store during a replay. Valid only until the observer returns. */
export interface ReplayedStore {
  readonly currentRev: number;
  readonly compactRev: number;
  /** Grows with every change of users, roles or authentication. Only a replaying member has it. */
  readonly authVersion?: number | undefined;
  /** Throws the EtcdError `Compacted` below `compactRev`. */
  changesFrom(revision: number): Iterable<ReplayedChange>;
}

export interface Writer {
  /** Empty while authentication is off. A member writes as root. */
  readonly user: string;
  /** Set if the request ends this lease. */
  readonly revokedLease?: bigint | undefined;
}

/** The functions decode the request, so they are only for an entry that has changed something. */
export interface ReplayedEntry {
  readonly index: number;
  readonly writer: () => Writer;
  readonly authChange: () => AuthChange | undefined;
}

/** Called for the initial database, without an entry, and then after each entry. Must not throw. */
export type ReplayObserver = (store: ReplayedStore, entry: ReplayedEntry | undefined) => void;

export interface EtcdConversion extends DirectoryPaths {
  /** The caller gives the new files to the data's owner. */
  readonly restoresOwner?: boolean;
  /** `share`: from 0 to 1. */
  readonly onProgress: (share: number) => void;
}

export interface ConvertedDirectory {
  /** False if the directory already had etcd's layout. */
  readonly isChanged: boolean;
  /** undefined if the cluster has none yet, or if nothing was changed. */
  readonly clusterVersion: string | undefined;
  readonly warnings: readonly string[];
}

/** All methods reject with an Error whose message is one line. */
export interface DirectoryAccess {
  /** Writes the directory's state as an etcd database, followed by its checksum. `onWarning` gets a line for each damage. */
  saveDirectory(directory: OfflineDirectory, file: string, onWarning: (line: string) => void): Promise<void>;
  /** Likewise, with the readable rows of a damaged database. Resolves to one line for each thing that is missing. */
  salvageDirectory(directory: DirectoryPaths, file: string): Promise<readonly string[]>;
  /** Resolves to one line for each damaged file. `onProgress` gets a share from 0 to 1. */
  verifyDirectory(directory: DirectoryPaths, onProgress: (share: number) => void): Promise<readonly string[]>;
  summarize(directory: OfflineDirectory): Promise<DirectorySummary>;
  /** Writes the state after the entries as an etcd database, followed by its checksum. Resolves to its revision. */
  saveReplayed(source: DatabaseWithLog, file: string): Promise<number>;
  /** Leaves the state after the entries in the working directory, as a member's database. */
  replayInPlace(source: DatabaseWithLog, observe: ReplayObserver): Promise<number>;
  /** Converts the directory to etcd's layout, in place. */
  convertToEtcd(conversion: EtcdConversion): Promise<ConvertedDirectory>;
}
