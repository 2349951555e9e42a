/**
 * Replaces the program in the member's pod, and returns to the former one if the member does not serve.
 *
 * Invariants:
 * - The switch is recorded before the first change, so a second run completes it, or its return.
 * - etcd gets the data as it is now, never `etcd-original`: quorate may have voted or acknowledged entries since.
 * - quorate starts on a directory in any stage of either conversion. So when etcd cannot run on converted data, the pod
 *   is left on quorate.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { minorOf, shortVersion } from '#core/membership/versions.ts';
import { ETCD_COMPAT_VERSION } from '#adapters/config/version.ts';
import { lowerSoleVoter, settleMigration } from '#member/offline/lower-version.ts';
import { convertToEtcd } from '#member/offline/to-etcd/convert.ts';
import { areComparable } from '../../doctor/integrity.ts';
import { SECRET, writeFile } from '../files.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { Refusal, retry, type Step } from '../steps.ts';
import { hasQuorateData, updateAdoption, type Side, type Switch } from './adoption.ts';
import { runsQuorate } from './checks.ts';
import { settleVersion } from './cluster-version.ts';
import { awaitApi, whyApiNotReady } from './control-plane.ts';
import type { NodeContext, NodeMember } from './member.ts';

const PROGRESS_STEP = 10;
const SOLE_NODE_DELAY =
  'The restart can take about 3 minutes: the kubelet waits for its API server, which is down without this member.';

export class Switcher {
  readonly #member: NodeMember;
  readonly #context: NodeContext;
  #switch: Switch;
  /** The running cluster has confirmed a version that etcd accepts. */
  #isLowered = false;
  #isWaiting = false;

  constructor(member: NodeMember, planned: Switch) {
    this.#member = member;
    this.#context = member.context;
    this.#switch = planned;
  }

  get saved(): string {
    return this.#switch.saved;
  }

  /** Whether the node's API server was ready before the switch. */
  get hadApi(): boolean {
    return this.#switch.hadApi;
  }

  get leavesEtcd(): boolean {
    return this.#switch.from.etcdVersion !== undefined;
  }

  get hasReturned(): boolean {
    return this.#switch.failure !== undefined;
  }

  /** They follow `steps`, and complete the switch. */
  get verification(): Step[] {
    if (this.hasReturned) return [];
    return [
      { name: 'Verify the hash', run: () => this.#verifyHash() },
      { name: "Wait for the node's API server", run: () => this.#end() },
    ];
  }

  get state(): 'switched' | 'waiting' {
    return this.#isWaiting ? 'waiting' : 'switched';
  }

  /** The steps that leave the member running. A second run repeats them, unless the switch has begun. */
  preparation(allowsDowntime: boolean): Step[] {
    const { etcdVersion } = this.#switch.to;
    const save = async (): Promise<void> => {
      this.#switch = { ...this.#switch, saved: await this.#member.save(this.#switch.command) };
    };
    return [
      { name: 'Save a snapshot and the manifest', run: save },
      ...(etcdVersion === undefined
        ? []
        : [{ name: 'Change the cluster version, if etcd needs it', run: () => this.#lowerOnline(etcdVersion) }]),
      { name: 'Wait until the member can stop', run: () => this.#begin(allowsDowntime) },
    ];
  }

  steps(allowsDowntime: boolean): Step[] {
    const { to, failure } = this.#switch;
    if (failure !== undefined)
      return [{ name: 'Complete the return', run: () => this.#resumeReturn(failure, allowsDowntime) }];
    const orReturn = (step: Step): Step => ({
      name: step.name,
      run: () =>
        Promise.resolve()
          .then(() => step.run())
          .catch((error: unknown) => this.#return(messageOf(error))),
    });
    return this.#activation(to).map(orReturn);
  }

  async #begin(allowsDowntime: boolean): Promise<void> {
    const member = this.#member;
    const { node } = this.#context.host;
    const { view, self } = await member.observe();
    const serves = self?.state?.isServing === true;
    const hash = serves && this.#switch.isSole ? (await member.compareHashes()).own : undefined;
    const hadApi = (await whyApiNotReady(node)) === undefined;
    await retry(this.#context, async () => member.checkCanStop(await member.observe(), allowsDowntime));
    if (node.read().text !== this.#switch.from.manifest)
      throw new Refusal('the manifest has changed meanwhile: run this command again');
    member.recordEndpoints();
    this.#record({ hash, hadApi, lackedQuorum: !this.#switch.isSole && view?.hasQuorum !== true });
  }

  #activation(side: Side): Step[] {
    const { host } = this.#context;
    const { etcdVersion } = side;
    const start = (): void => {
      host.node.write(side.manifest);
      host.node.start();
      this.#record({ hasStopped: false });
    };
    return [
      ...(etcdVersion === undefined
        ? []
        : [
            { name: 'Stop the member', run: () => this.#stop(side) },
            {
              name: 'Convert the data for etcd',
              run: () => this.#convert(etcdVersion).finally(() => this.#member.restoreOwner()),
            },
          ]),
      { name: 'Replace the manifest', run: start },
      { name: 'Wait until the member serves', run: () => this.#awaitServing(side) },
    ];
  }

  async #stop(side: Side): Promise<void> {
    const { host } = this.#context;
    const { installed } = this.#member;
    if (!hasQuorateData(installed)) {
      if (host.node.read().text === side.manifest) return;
      // The kubelet has not replaced etcd at all.
      const { self } = await this.#member.observe();
      if (self?.state !== undefined && !runsQuorate(self)) return;
    }
    if (this.#switch.isSole) this.#context.report.note(SOLE_NODE_DELAY);
    this.#record({ hasStopped: true });
    await host.pause(installed.config.dataDir);
    const { saved } = this.#switch;
    if (!['snapshot.db', 'data'].some((name) => existsSync(join(saved, name))))
      this.#member.copyData(join(saved, 'data'));
  }

  async #lowerOnline(etcdVersion: string): Promise<void> {
    this.#isLowered = await settleVersion(this.#member, etcdVersion);
  }

  async #convert(etcdVersion: string): Promise<void> {
    const { host, report } = this.#context;
    const { installed } = this.#member;
    const { dataDir, walDir } = installed.config;
    if (!(host.node.isStopped || hasQuorateData(installed)) || !settleMigration(installed.config)) return;
    const mayBeHigher = !this.#isLowered && minorOf(etcdVersion) < minorOf(ETCD_COMPAT_VERSION);
    if (this.#switch.isSole && mayBeHigher && hasQuorateData(installed)) {
      report.note(`Lowering the cluster version to ${shortVersion(etcdVersion)} offline.`);
      // That runs the member, which may be what fails. The conversion does not, and the version may never have risen.
      await lowerSoleVoter(installed.config, etcdVersion).catch((error: unknown) =>
        report.warn(`the cluster version is not lowered: ${messageOf(error)}`),
      );
    }
    if (hasQuorateData(installed)) this.#record({ hasConverted: true });
    let shown = 0;
    const onProgress = (share: number): void => {
      const percent = Math.floor((100 * share) / PROGRESS_STEP) * PROGRESS_STEP;
      if (percent > shown) report.note(`${(shown = percent)}% converted`);
    };
    const { clusterVersion = '', warnings } = await convertToEtcd({ dataDir, walDir, onProgress, restoresOwner: true });
    for (const warning of warnings) report.warn(warning);
    if (minorOf(clusterVersion) > minorOf(etcdVersion) && !this.#isLowered)
      throw new Refusal(
        `etcd ${etcdVersion} refuses the data's cluster version, and only a cluster that serves can lower it: ` +
          `give the --image of etcd ${shortVersion(clusterVersion)}`,
      );
  }

  #awaitServing(side: Side): Promise<void> {
    const { log } = this.#context.host;
    const { from, to } = this.#switch;
    const wantsQuorate = side.etcdVersion === undefined;
    let converted = '';
    return retry(this.#context, async (progressed) => {
      const { view, self } = await this.#member.observe();
      // Between two images of quorate, only the log shows that the former process has ended.
      const isNew = (from.etcdVersion ?? to.etcdVersion) !== undefined || log.isCurrent;
      if (self?.state?.isServing === true && runsQuorate(self) === wantsQuorate && isNew) return;
      const { lastLine } = log;
      if (log.isFailing) throw new Refusal(`the member exits at each start${log.error && `: ${log.error}`}`);
      if (!log.isCurrent) throw new Error('the kubelet has not started the new container');
      if (this.#switch.lackedQuorum === true && view?.hasQuorum !== true) {
        await this.#context.connect().listAtPeer(this.#member.installed.peerUrl);
        this.#isWaiting = true;
        return;
      }
      const percent = /"percent":(\d+)/.exec(lastLine)?.[1];
      if (percent === undefined)
        throw new Error(`the member does not serve: ${self?.problem ?? 'it does not respond'}`);
      if (percent !== converted) progressed();
      throw new Error(`${(converted = percent)}% converted`);
    });
  }

  /** The new member may have begun to serve since the failure, and the quorum may need it by now. */
  async #resumeReturn(failure: string, allowsDowntime: boolean): Promise<never> {
    const { to } = this.#switch;
    await retry(this.#context, async () => {
      const observation = await this.#member.observe();
      const { self } = observation;
      const serves = self?.state?.isServing === true && runsQuorate(self) === (to.etcdVersion === undefined);
      if (serves && this.#context.host.node.read().text === to.manifest)
        this.#member.checkCanStop(observation, allowsDowntime);
    });
    return this.#return(failure);
  }

  /** Always rejects, with the cause and the node's state. */
  async #return(failure: string): Promise<never> {
    const { host, report } = this.#context;
    const { from, saved } = this.#switch;
    const former = from.etcdVersion === undefined ? 'its former manifest' : 'etcd';
    this.#record({ failure });
    report.say(`Returning to ${former}: ${failure}`);
    let outcome: string;
    try {
      if (from.etcdVersion !== undefined && hasQuorateData(this.#member.installed))
        await this.#lowerOnline(from.etcdVersion);
      for (const step of this.#activation(from)) {
        report.note(step.name);
        await step.run();
      }
      outcome = `${this.#member.name} is back on ${former} with all its data, and ${this.#isWaiting ? 'waits for a quorum' : 'serves'}`;
    } catch (error) {
      const remedy = this.#settle();
      outcome =
        `The return failed too (${messageOf(error)}). The data is kept, and the manifest names ${host.node.read().image}. ` +
        `${remedy}; ${saved} holds the earlier state`;
    }
    updateAdoption(host.node, { unfinished: undefined });
    throw new Error(`the switch failed (${failure}): ${host.logHint}. ${outcome}`);
  }

  /** After a failed return, leaves the pod on the program that can run on the data. Returns the remedy. */
  #settle(): string {
    const { node, log } = this.#context.host;
    const { from, to, saved, hasConverted = false } = this.#switch;
    const isOnEtcd = from.etcdVersion !== undefined && node.read().text === from.manifest;
    const keepsEtcd = isOnEtcd && !hasQuorateData(this.#member.installed) && !(hasConverted && log.isFailing);
    if (!keepsEtcd) node.write((from.etcdVersion === undefined ? from : to).manifest);
    node.start();
    if (!keepsEtcd) return 'Remove the cause, and run `quorate adopt --apply` or `quorate revert --apply`';
    // `adopt` and `revert` fail while the etcd member does not serve.
    const wait = 'Remove the cause, and the kubelet starts etcd by itself';
    if (!hasConverted) return wait;
    const file = join(saved, 'quorate.yaml');
    writeFile(file, to.manifest, SECRET);
    const copy = ['cp', file, node.manifestFile].map(shellWord).join(' ');
    return `${wait}. If etcd refuses the converted data, run \`${copy}\`, which starts quorate on it`;
  }

  /** A return would convert the same data, so a difference only ends the command. */
  async #verifyHash(): Promise<void> {
    const { maintenance, report } = this.#context;
    const { isSole, hash: before, saved } = this.#switch;
    if (this.#isWaiting) return report.warn('the cluster has no quorum, so no hash is compared');
    if (!isSole) return report.note((await this.#member.compareHashes(true)).text);
    if (before === undefined) return report.warn('the member did not serve before, so there is no hash to compare');
    const after = await retry(this.#context, () =>
      maintenance.hashAt(this.#member.installed.clientUrl, before.revision),
    );
    if (!areComparable(before, after)) return report.warn('a compaction has removed the revision of the earlier hash');
    if (after.hash === before.hash) return report.note(`hash ${after.hash} at revision ${after.revision}, as before`);
    updateAdoption(this.#context.host.node, { unfinished: undefined });
    throw new Error(
      `the hash at revision ${before.revision} was ${before.hash}, and is ${after.hash} now: keep ${saved}, which holds ` +
        'the earlier state, and see "On kubeadm nodes by hand" in docs/restore.md',
    );
  }

  async #end(): Promise<void> {
    const { host, report } = this.#context;
    try {
      const problem = await whyApiNotReady(host.node);
      if (this.#switch.hadApi) await awaitApi(this.#context, host.node);
      else if (problem !== undefined) report.warn(`the API server was not ready before, and is not now: ${problem}`);
    } catch (error) {
      throw new Error(`${messageOf(error)}. The member serves: see the API server's log, and run this command again`, {
        cause: error,
      });
    }
    updateAdoption(host.node, { unfinished: undefined });
  }

  #record(change: Partial<Switch>): void {
    this.#switch = { ...this.#switch, ...change };
    updateAdoption(this.#context.host.node, { unfinished: this.#switch });
  }
}
