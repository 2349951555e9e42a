/** The node's member in its running cluster: what `adopt` and `revert` ask it, and what they wait for. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { minorOf, shortVersion } from '#core/membership/versions.ts';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import { MEMBER_DIR } from '#member/bootstrap/directory/data-directory.ts';
import { minorBelow } from '#member/offline/lower-version.ts';
import type { MemberHash } from '../../doctor/facts.ts';
import { requireInstalled, type Installed } from '../config-file.ts';
import { whyDowntime } from '../configure-plan.ts';
import { chownTree, makeDirectory, rename, SECRET, treeBytes, writeFile } from '../files.ts';
import { locateCluster, whyNotOwn } from '../identity.ts';
import { findMember } from '../leave.ts';
import { checkDiskSpace } from '../preflight.ts';
import { whyNotStop } from '../quorum.ts';
import { readRecord, writeRecord } from '../record.ts';
import { briefly, observeQuorum, Refusal, retry, type Context } from '../steps.ts';
import { endpointsOf, labelOf, leaderOf, servingVoters, votersOf, type ClusterView, type MemberView } from '../view.ts';
import { isWalOutside } from '../wal-directory.ts';
import { checkHashes, runsQuorate } from './checks.ts';
import type { KubeadmHost } from './host.ts';

const PRIVATE = 0o700;

/** The calls that only these commands make. Each goes to the member at `url`. */
export interface Maintenance {
  saveSnapshot(url: string, file: string): Promise<void>;
  /** At one recent revision, in the order of `urls`. */
  hashes(urls: readonly string[]): Promise<MemberHash[]>;
  hashAt(url: string, revision: number): Promise<MemberHash>;
  clusterVersion(peerUrl: string): Promise<string>;
  isDowngrading(url: string): Promise<boolean>;
  enableDowngrade(url: string, version: string): Promise<void>;
}

export interface NodeContext extends Context {
  readonly host: KubeadmHost;
  readonly maintenance: Maintenance;
}

/** Both are undefined if no member responds. */
export interface Observation {
  readonly view: ClusterView | undefined;
  readonly self: MemberView | undefined;
}

export class NodeMember {
  readonly context: NodeContext;
  readonly installed: Installed;
  readonly name: string;
  #endpoints: readonly string[] = [];
  #clusterId: string | undefined;

  constructor(context: NodeContext) {
    this.context = context;
    this.installed = requireInstalled(context.host.layout);
    this.name = this.installed.machine.name;
  }

  async observe(): Promise<Observation> {
    if (this.#endpoints.length === 0)
      ({ endpoints: this.#endpoints, clusterId: this.#clusterId } = await locateCluster(this.context));
    const view = await this.context
      .connect()
      .observe(this.#endpoints, this.#clusterId)
      .catch(() => undefined);
    if (view === undefined) return { view, self: undefined };
    this.#clusterId = view.clusterId;
    this.#endpoints = [...new Set([...this.#endpoints, ...endpointsOf(view.members)])];
    return { view, self: findMember(view, this.installed) };
  }

  /** The first observation of a command. It outlasts an election, and refuses a member that is not this node's. */
  async identify(): Promise<Observation> {
    const { context, installed } = this;
    await this.observe();
    await retry(briefly(context), () => observeQuorum(context.connect(), this.#endpoints, this.#clusterId)).catch(
      () => {},
    );
    const { view, self } = await this.observe();
    if (view === undefined) return { view, self };
    const reason = self ? await whyNotOwn(context, installed, view, self) : `it has no member at ${installed.peerUrl}`;
    if (reason !== undefined) throw new Refusal(`this node is no member of cluster ${view.clusterId}: ${reason}`);
    return { view, self };
  }

  awaitServing(): Promise<void> {
    return retry(this.context, async () => {
      const { self } = await this.observe();
      if (self?.state?.isServing !== true)
        throw new Error(`the member does not serve: ${self?.problem ?? 'it is down'}`);
    });
  }

  /** For commands that run while this node's member is down. */
  recordEndpoints(): void {
    const { layout } = this.context.host;
    const record = readRecord(layout);
    writeRecord(layout, { ...record, endpoints: this.#endpoints });
  }

  /** Throws a Refusal if waiting cannot make a stop safe. */
  checkCanStop({ view, self }: Observation, allowsDowntime: boolean): string {
    const downtime = whyDowntime(view, self);
    if (downtime !== undefined && !allowsDowntime)
      throw new Refusal(`${downtime}, so the API is down during the switch: add --allow-downtime`);
    const obstacle = downtime ?? (view && whyNotStop(view, self?.id));
    if (obstacle === undefined) return `${this.name} can stop: the others are a quorum`;
    if (allowsDowntime) return `downtime is accepted: ${obstacle}`;
    throw new Error(`${this.name} cannot stop: ${obstacle}. Fix that, or add --allow-downtime`);
  }

  /** The data's volume must hold the converted database, that of a return, and perhaps the snapshot. */
  checkSpace({ self }: Observation): string {
    const { dataDir } = this.installed.config;
    const bytes = self?.state?.databaseBytes ?? treeBytes(join(dataDir, MEMBER_DIR));
    checkDiskSpace(dataDir, 1.5 * bytes);
    checkDiskSpace(this.context.host.node.savesDir, 0.5 * bytes);
    return 'there is disk space for a snapshot, the conversion and a return';
  }

  /**
   * Compares the serving voters. `own` is the hash of this node's member, if it serves. With `needsOwn`, it waits
   * until this member can be compared with another.
   */
  compareHashes(needsOwn = false): Promise<{ readonly text: string; readonly own: MemberHash | undefined }> {
    return retry(this.context, async () => {
      const { view } = await this.observe();
      const voters = view === undefined ? [] : servingVoters(view);
      const ownAt = voters.findIndex(({ peerUrls }) => peerUrls.includes(this.installed.peerUrl));
      if (needsOwn) {
        if (view === undefined || ownAt < 0)
          throw new Error(`${this.name} does not serve, so its hash is not verified`);
        if (voters.length === 1 && votersOf(view).length > 1)
          throw new Error('no other voter serves a hash to compare');
      }
      const hashes = await this.context.maintenance.hashes(voters.map(({ state }) => state.url));
      const text = checkHashes(new Map(voters.map((voter, at) => [labelOf(voter), hashes[at] as MemberHash])));
      return {
        text: `${voters.map(labelOf).join(', ')}: ${text}`,
        own: hashes[ownAt],
      };
    });
  }

  /** Saves the manifest, and a snapshot if a member serves. Returns the new folder. */
  async save(command: string): Promise<string> {
    const { host, maintenance, report } = this.context;
    const dir = join(host.node.savesDir, `before-${command}-${new Date().toISOString().replaceAll(/[-:.]/g, '')}`);
    makeDirectory(dir, PRIVATE);
    writeFile(join(dir, 'etcd.yaml'), host.node.read().text, SECRET);
    const { view, self } = await this.observe();
    const source = self?.state?.isServing === true ? self : view && servingVoters(view)[0];
    if (source?.state === undefined)
      report.note('No member serves a snapshot, so the data is copied once it has stopped.');
    else await maintenance.saveSnapshot(source.state.url, join(dir, 'snapshot.db'));
    report.note(`Saved in ${dir}`);
    return dir;
  }

  /** Copies the stopped member's files into a new data directory. */
  copyData(dir: string): void {
    const { config } = this.installed;
    const part = `${dir}.part`;
    cpSync(join(config.dataDir, MEMBER_DIR), join(part, MEMBER_DIR), { recursive: true });
    if (isWalOutside(config)) cpSync(config.walDir, join(part, MEMBER_DIR, 'wal'), { recursive: true });
    chownTree(part, undefined);
    rename(part, dir);
  }

  /** Lowers the cluster version to match `etcdVersion`. Resolves to whether the running cluster has confirmed it. */
  lowerVersion(etcdVersion: string): Promise<boolean> {
    const { maintenance, report } = this.context;
    return retry(this.context, async () => {
      const { view } = await this.observe();
      if (view?.hasQuorum !== true) return false;
      const { peerUrls, state } = leaderOf(view);
      const [peerUrl = ''] = peerUrls;
      const version = await maintenance.clusterVersion(peerUrl);
      if (minorOf(version) <= minorOf(etcdVersion)) {
        const mayRise = view.members.every(runsQuorate) && minorOf(version) < minorOf(ETCD_COMPAT_VERSION);
        if (mayRise && !(await maintenance.isDowngrading(state.url))) throw new Error('the cluster version is rising');
        return true;
      }
      const down = view.members.filter((member) => member.state === undefined).map(labelOf);
      if (down.length > 0) {
        throw new Refusal(
          `etcd ${etcdVersion} refuses the cluster version ${shortVersion(version)}, which cannot be lowered while ` +
            `${down.join(', ')} is down: start that member, or give the --image of etcd ${shortVersion(version)}`,
        );
      }
      await requestLowerVersion(maintenance, { url: state.url, peerUrl }, version);
      report.note(`Requested the cluster version ${shortVersion(minorBelow(version))}.`);
      throw new Error(`the cluster version is still ${shortVersion(version)}`);
    });
  }
}

/** Asks for the minor version below `version`. Rejects while an earlier request is in progress. */
export async function requestLowerVersion(
  maintenance: Pick<Maintenance, 'enableDowngrade' | 'clusterVersion'>,
  leader: { readonly url: string; readonly peerUrl: string },
  version: string,
): Promise<void> {
  try {
    await maintenance.enableDowngrade(leader.url, minorBelow(version));
  } catch (error) {
    // An earlier request may have taken effect since `version` was read, which makes this target invalid.
    if ((await maintenance.clusterVersion(leader.peerUrl)) === version) throw error;
  }
}
