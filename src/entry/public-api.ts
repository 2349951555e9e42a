/**
 * Runs a real quorate server inside a program or a test: `import { startServer } from 'quorate'`. This file is the
 * package's type declaration.
 */

export interface ServerOptions {
  /**
   * The number of members. Default: 1. A cluster of three tolerates the loss of one member, and a cluster of five the
   * loss of two.
   */
  readonly members?: number;
  /**
   * The data directory. It is kept when the server stops, and a later start reopens it. With several members, each has
   * a subdirectory. Default: a temporary directory, which is written without fsync and removed by `Server.stop()`.
   */
  readonly dataDir?: string;
  /** The first member's client port. Further members use the following ports. Default: free ports. */
  readonly port?: number;
  /**
   * etcd flags for every member, by name without the leading dashes: `{ 'auto-compaction-retention': '1h' }`.
   * startServer() itself sets `name`, `data-dir`, `initial-cluster` and the client and peer URLs, and rejects those
   * flags here.
   */
  readonly flags?: Readonly<Record<string, string | number | boolean>>;
  /** Receives the server's log, one JSON line per call. Default: the log is discarded. */
  readonly onLog?: (line: string) => void;
}

export interface Member {
  readonly name: string;
  /** The client URL: `http://127.0.0.1:<port>`, or `https://` with client TLS. It stays the same across restarts. */
  readonly endpoint: string;
  /**
   * Stops the member gracefully and keeps its data. A start() in progress is cancelled, and rejects. If the member had
   * already failed, rejects with that error.
   */
  stop(): Promise<void>;
  /** Restarts the member after stop(). Resolves when it can serve requests; rejects if it is already running. */
  start(): Promise<void>;
}

export interface Server {
  /** The first member's client URL, such as `http://127.0.0.1:<port>`. */
  readonly endpoint: string;
  /** The client URLs of all members. */
  readonly endpoints: readonly string[];
  readonly members: readonly Member[];
  /** Stops all members and removes temporary data. No timer, socket or thread is left behind. */
  stop(): Promise<void>;
}

/**
 * Starts a member or a cluster on 127.0.0.1. Resolves when client requests can succeed. Rejects with a one-line Error
 * if the server cannot start.
 */
export declare function startServer(options?: ServerOptions): Promise<Server>;
