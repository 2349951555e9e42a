/**
 * Makes the snapshots that Raft wants sent, and hands them to the transport. Members of this kind get the database's file as it is; those of
 * etcd, and those who keep theirs in another form, a copy in etcd's.
 */
import { EMPTY } from '../../base/bytes.ts';
import type { Message, Snapshot, SnapshotMetadata } from '../../gen/raftpb.ts';
import type { Cluster } from '../../membership/cluster.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { encodeLegacyStore } from './legacy-store.ts';
import type { LogFeed } from './log-feed.ts';
import type { PeerCalls, PeerTransport } from './peer-transport.ts';
import type { DatabaseImage, DatabaseSnapshot, ImageSource, SnapshotSource } from '../state/snapshot-source.ts';

export interface SnapshotDispatchDeps {
  readonly snapshots: SnapshotSource;
  readonly images: ImageSource;
  /** Position and members of what is applied now. */
  readonly metadata: () => SnapshotMetadata;
  readonly cluster: Cluster;
  readonly transport: PeerTransport;
  readonly calls: PeerCalls;
  readonly clock: Clock;
  readonly logger: Logger;
  /** For members that have taken a snapshot, and are behind again because that took its time. */
  readonly feed: LogFeed;
  /** Called when the snapshot for this member could not be made, so that Raft tries again. */
  readonly failed: (id: bigint) => void;
}

interface Made {
  readonly snapshot: Snapshot;
  readonly database: DatabaseSnapshot | DatabaseImage;
  readonly isImage: boolean;
}

export class SnapshotDispatch {
  readonly #deps: SnapshotDispatchDeps;
  #isStopped = false;

  constructor(deps: SnapshotDispatchDeps) {
    this.#deps = deps;
  }

  /**
   * Completes a MsgSnap and sends it. Not in this turn: what is applied and what the database holds belong together only
   * when nothing is under way.
   */
  send(message: Message): void {
    this.#deps.clock.soon(() => {
      if (!this.#isStopped && !this.#deps.feed.feed(message.to)) void this.#send(message);
    });
  }

  /** Nobody reads the database any more when it returns. */
  stop(): void {
    this.#isStopped = true;
    this.#deps.images.stop();
  }

  async #send(message: Message): Promise<void> {
    const { transport, logger, feed, failed } = this.#deps;
    const { to } = message;
    try {
      const image = await this.#makeImage(to);
      if (this.#isStopped) return image?.database.close();
      const { snapshot, database, isImage } = image ?? (await this.#makeCopy(to));
      if (this.#isStopped) return database.close();
      const done = (isTaken: boolean): void => {
        database.close();
        feed.ended(to, isTaken);
      };
      const { sizeBytes } = database;
      transport.sendSnapshot({ ...message, snapshot }, { isImage, sizeBytes, chunks: () => database.pieces(), done });
    } catch (error) {
      logger.error('failed to make a snapshot for a member', { to: to.toString(16), error: String(error) });
      feed.ended(to, false);
      if (!this.#isStopped) failed(to);
    }
  }

  /** undefined where the member would not take it, or the copy is the better way. */
  async #makeImage(to: bigint): Promise<Made | undefined> {
    const { images, cluster, calls, feed } = this.#deps;
    const urls = cluster.member(to)?.peerURLs ?? [];
    const versions = await calls.versions(urls).catch(() => undefined);
    if (this.#isStopped || versions?.imageForm !== images.form) return undefined;
    const image = await images.open();
    if (image === undefined) return undefined;
    feed.begin(to, image.metadata);
    return { snapshot: { data: EMPTY, metadata: image.metadata }, database: image, isImage: true };
  }

  async #makeCopy(to: bigint): Promise<Made> {
    const { snapshots, cluster, feed } = this.#deps;
    // All three are of the moment before the pause.
    const metadata = this.#deps.metadata();
    const data = encodeLegacyStore(cluster);
    feed.begin(to, metadata);
    return { snapshot: { data, metadata }, database: await snapshots.open(), isImage: false };
  }
}
