/**
 * `join`: adds this machine as a learner, and promotes it once it has caught up.
 *
 * A learner does not count towards the quorum, so nothing before the promotion can harm the cluster. Every change of the
 * membership is decided anew from a linearizable list, which makes a repeated request and a second run safe.
 */
import { readFileSync } from 'node:fs';
import { humanSize } from '#core/base/human-size.ts';
import { messageOf } from '#core/base/thrown.ts';
import { compareSettings, settingsToShow } from './agreement.ts';
import type { Installed } from './config-file.ts';
import { listDestination, requireSharedBackup } from './destination.ts';
import { checkEtcdPeers, etcdPeersOf } from './etcd-peers.ts';
import { hasData, treeBytes } from './files.ts';
import { pairOf } from './host.ts';
import { isCopied, locateCluster, requireOriginal } from './identity.ts';
import { joinRecordOf, planJoin, type Joiner, type JoinPlan } from './join-plan.ts';
import { clientUrlOf, peerUrlOf } from './machine.ts';
import { requireNoQuorum, requireOtherCopy, type OpenCopy } from './own-member.ts';
import { acceptsConnections, checkDiskSpace, checkInbound, checkPorts, warnOfSmallVolume } from './preflight.ts';
import { readRecord, writeRecord, type JoinRecord } from './record.ts';
import { backupKeyIdOf } from './settings.ts';
import type { Setup } from './setup.ts';
import { briefly, observeQuorum, Refusal, retry, runSteps, type Context, type Step } from './steps.ts';
import { endpointsOf, labelOf, leaderOf, servingVoters, votersOf } from './view.ts';
import type { ClusterApi, ClusterView, MemberView } from './view.ts';
import { hasLog } from './wal-directory.ts';

export interface JoinTarget {
  readonly endpoints: readonly string[];
  /** undefined without an invitation. */
  readonly clusterId: string | undefined;
  readonly replace: string | undefined;
}

/** Resolves to the cluster with the new voter. */
export async function join(setup: Setup, target: JoinTarget): Promise<ClusterView> {
  const { context, installed } = setup;
  const api = context.connect(await setup.temporaryCredentials());
  const view = await retry(briefly(context), () => findCluster(context, api, target));
  const former = installed && (await isCopied(context.host, installed)) ? undefined : installed;
  const record = joinRecordOf(view, readRecord(context.host.layout), joinerOf(setup, former), target.replace);
  return new Join(setup, api, view, record, former).run();
}

/** The members that an invitation lists may all have left, while this machine knows later ones. */
async function findCluster(
  context: Context,
  api: ClusterApi,
  { endpoints, clusterId }: JoinTarget,
): Promise<ClusterView> {
  try {
    return await observeQuorum(api, endpoints, clusterId);
  } catch (error) {
    if (clusterId === undefined) throw error;
    const known = (await locateCluster(context)).endpoints.filter((url) => !endpoints.includes(url));
    return observeQuorum(api, known, clusterId).catch(() => {
      const advice =
        'If the cluster has been recovered, or has other members or another CA by now, run `quorate invite` again';
      throw new Error(`${messageOf(error)}. ${advice}`, { cause: error });
    });
  }
}

function joinerOf({ machine, dataDir, walDir }: Setup, former: Installed | undefined): Joiner {
  const formerPeerUrl = former?.peerUrl;
  return { name: machine.name, peerUrl: peerUrlOf(machine), formerPeerUrl, hasData: hasLog({ dataDir, walDir }) };
}

class Join {
  readonly #setup: Setup;
  readonly #api: ClusterApi;
  /** The member that this machine had before, unless its files are a copy of another machine's. */
  readonly #former: Installed | undefined;
  /** The latest view with a quorum. */
  #view: ClusterView;
  #record: JoinRecord;

  constructor(setup: Setup, api: ClusterApi, view: ClusterView, record: JoinRecord, former: Installed | undefined) {
    this.#former = former;
    this.#setup = setup;
    this.#api = api;
    this.#view = view;
    this.#record = record;
  }

  async run(): Promise<ClusterView> {
    const { context, machine } = this.#setup;
    const plan = await retry(briefly(context), () => this.#plan());
    if (plan.self?.isLearner === false) {
      await requireOriginal(context.host, this.#setup.installed);
      const start = { name: 'Start the member', run: () => context.host.start() };
      await runSteps(context, `${machine.name} is a voter already.`, [start]);
    } else await this.#becomeVoter(plan);
    await this.#awaitServing();
    this.#update({ isDone: true });
    return this.#view;
  }

  async #becomeVoter(plan: JoinPlan): Promise<void> {
    const { context, machine } = this.#setup;
    await checkEtcdPeers(context, { api: this.#api, view: this.#view }, etcdPeersOf(this.#view), 'upgrade it to');
    this.#checkSettings(plan);
    await this.#checkMachine(plan);
    const replacing = plan.lost === undefined ? '' : `, in place of ${labelOf(plan.lost)} (${plan.lost.id})`;
    const intent = `Adding ${machine.name} at ${clientUrlOf(machine)} to cluster ${this.#view.clusterId}${replacing}.`;
    try {
      await runSteps(context, intent, this.#steps(plan));
    } catch (error) {
      await this.#withdraw().catch((cause: unknown) =>
        context.report.warn(`the learner may remain, and a second run adopts it: ${messageOf(cause)}`),
      );
      throw error;
    }
  }

  #steps({ lost, ownsData }: JoinPlan): Step[] {
    const setup = this.#setup;
    const clears = !ownsData && (setup.installed !== undefined || hasData(setup.dataDir));
    return [
      ...setup.backupSteps(() => this.#checkBackup()),
      ...setup.walSteps(),
      ...(clears ? [{ name: 'Set the old data aside', run: () => this.#clear() }] : []),
      ...setup.certificateSteps(),
      ...(lost === undefined ? [] : [{ name: `Remove ${labelOf(lost)}`, run: () => this.#removeLost() }]),
      { name: 'Add a learner', run: () => this.#add() },
      { name: 'Check that the voters reach this machine', run: () => this.#checkInbound() },
      { name: 'Start the member', run: () => this.#start() },
      { name: 'Catch up', run: () => this.#catchUp() },
      { name: 'Promote the learner', run: () => this.#promote() },
    ];
  }

  #checkSettings({ lost }: JoinPlan): void {
    const { context, planned, settings } = this.#setup;
    const voters = votersOf(this.#view).filter(({ id }) => id !== lost?.id);
    const { obstacles, warnings } = compareSettings(settingsToShow(planned.config, backupKeyIdOf(settings)), voters);
    for (const warning of warnings) context.report.warn(warning);
    if (obstacles.length === 0) return;
    const remedy =
      context.host.layout.pod === undefined
        ? 'Run `quorate invite` again on such a member, or give its values with --settings, --backup-to and --backup-key-file'
        : "Stop this node's member, and give the cluster's values to `quorate configure` here, with --set, --backup-to and --backup-key-file";
    throw new Refusal(`the settings do not fit the running cluster: ${obstacles.join('; ')}. ${remedy}`);
  }

  async #checkBackup(): Promise<void> {
    const { context, settings } = this.#setup;
    if (!requireSharedBackup(this.#view, settings, await listDestination(context, settings)))
      context.report.warn('the cluster has written no backup to look for here: check it later with `quorate doctor`');
  }

  async #checkMachine({ ownsData }: JoinPlan): Promise<void> {
    const { context, machine, dataDir, planned } = this.#setup;
    const voters = servingVoters(this.#view);
    const databaseBytes = Math.max(...voters.map(({ state }) => state.databaseBytes));
    if (!ownsData) checkDiskSpace(dataDir, databaseBytes);
    warnOfSmallVolume(context, dataDir, planned.config.quotaBytes, databaseBytes);
    const isOfCluster = ({ clusterId }: OpenCopy): boolean => clusterId === this.#view.clusterId;
    if (this.#former === undefined) await checkPorts(context, machine);
    else if (!ownsData && !(await requireOtherCopy(context, this.#former, isOfCluster)))
      await requireNoQuorum(context, this.#former, 'run `quorate leave`, or stop it if that cluster is obsolete');
    for (const voter of voters) {
      await Promise.any(voter.peerUrls.map((url) => this.#api.reachPeer(url))).catch((error: AggregateError) => {
        throw new Refusal(`cannot reach the peer port of ${labelOf(voter)}: ${error.errors.map(messageOf).join('; ')}`);
      });
    }
  }

  async #clear(): Promise<void> {
    await this.#setup.setDataAside();
    await checkPorts(this.#setup.context, this.#setup.machine);
  }

  #removeLost(): Promise<void> {
    this.#update({});
    return retry(this.#setup.context, async () => {
      const { lost } = await this.#plan();
      if (lost !== undefined) await this.#api.remove(leaderOf(this.#view).state.url, lost.id);
    });
  }

  /** Waits while the cluster has another learner, so that concurrent joins take turns. */
  async #add(): Promise<void> {
    const { context, machine } = this.#setup;
    await retry(context, async () => {
      if ((await this.#plan()).self !== undefined) return;
      const learner = this.#view.members.find(({ isLearner }) => isLearner);
      if (learner !== undefined) {
        const label = labelOf(learner);
        throw new Error(`${label} is joining; if it was abandoned, run \`quorate leave --name ${label}\``);
      }
      this.#update({ hasAdded: true, hasPromoted: false, isDone: false });
      await this.#api.addLearner(leaderOf(this.#view).state.url, peerUrlOf(machine));
    });
    await retry(context, () => this.#self());
  }

  async #checkInbound(): Promise<void> {
    const { context, machine, settings } = this.#setup;
    // An earlier run has passed this step, and started the member.
    if (this.#setup.installed !== undefined && (await acceptsConnections(peerUrlOf(machine)))) return;
    const { cert, key } = pairOf(context.host.layout, 'peer');
    const credentials = {
      ca: settings.caCertificates,
      cert: readFileSync(cert, 'utf8'),
      key: readFileSync(key, 'utf8'),
    };
    await checkInbound(context, machine, credentials, servingVoters(this.#view));
  }

  async #start(): Promise<void> {
    const { context } = this.#setup;
    const self = await retry(context, () => this.#self());
    this.#update({ startedId: self.id });
    this.#setup.writeConfiguration(this.#view.members.filter((member) => member !== self));
    context.host.start();
  }

  /** The servers would promote a learner that has received 90% of the log, and has applied none of it. */
  async #catchUp(): Promise<void> {
    const { context, machine, dataDir } = this.#setup;
    const { id } = await retry(context, () => this.#self());
    const { commitIndex } = await retry(context, async () => leaderOf(await this.#observe()).state);
    let best = { bytes: 0, appliedIndex: 0 };
    await retry(context, async (progressed) => {
      this.#setup.checkRunning();
      const status = await this.#api.status(clientUrlOf(machine)).catch(messageOf);
      if (typeof status === 'object' && status.memberId !== id)
        throw new Refusal(`another member (${status.memberId}) responds at ${status.url}: stop it`);
      const now = { bytes: treeBytes(dataDir), appliedIndex: typeof status === 'object' ? status.appliedIndex : 0 };
      if (now.appliedIndex >= commitIndex) return;
      if (now.bytes > best.bytes || now.appliedIndex > best.appliedIndex) progressed();
      best = { bytes: Math.max(best.bytes, now.bytes), appliedIndex: Math.max(best.appliedIndex, now.appliedIndex) };
      if (typeof status === 'string' && now.bytes === 0) throw new Error(`the member does not run: ${status}`);
      throw new Error(`${humanSize(now.bytes)} stored, ${now.appliedIndex} of ${commitIndex} entries applied`);
    });
  }

  #promote(): Promise<void> {
    return retry(this.#setup.context, async () => {
      const self = await this.#self();
      if (!self.isLearner) return;
      if (self.state === undefined) throw new Error(`the learner does not respond: ${self.problem}`);
      const { url } = leaderOf(this.#view).state;
      this.#update({ hasPromoted: true });
      await this.#api.promote(url, self.id);
    });
  }

  /** The others' quorum proves nothing about this member, whose data may even be another cluster's. */
  #awaitServing(): Promise<void> {
    return retry(this.#setup.context, async () => {
      this.#setup.checkRunning();
      const { state, problem } = await this.#self();
      if (state?.isServing !== true) throw new Error(`the member does not serve: ${problem}`);
    });
  }

  /** After a failure, removes this command's learner, and stops it only then. */
  async #withdraw(): Promise<void> {
    const { context, machine, dataDir } = this.#setup;
    if (this.#record.hasAdded !== true || this.#record.isDone === true) return;
    if (this.#record.hasPromoted === true) throw new Error('its promotion was requested');
    const { members } = await this.#observe();
    const self = members.find(({ peerUrls }) => peerUrls.includes(peerUrlOf(machine)));
    if (self?.isLearner !== true) return;
    await this.#api.remove(leaderOf(this.#view).state.url, self.id);
    this.#update({ hasAdded: false });
    context.report.note(`Removed the learner ${self.id}.`);
    await context.host.stop(dataDir);
  }

  async #observe(): Promise<ClusterView> {
    this.#view = await observeQuorum(this.#api, this.#endpoints(), this.#view.clusterId);
    return this.#view;
  }

  async #plan(): Promise<JoinPlan> {
    return planJoin(await this.#observe(), this.#record, joinerOf(this.#setup, this.#former));
  }

  async #self(): Promise<MemberView> {
    const { self } = await this.#plan();
    if (self === undefined) throw new Refusal('the learner has been removed from the cluster: run this command again');
    return self;
  }

  /** Advertised URLs may be unreachable from here, so those that responded come first. */
  #endpoints(): string[] {
    return [
      ...new Set([...servingVoters(this.#view).map(({ state }) => state.url), ...endpointsOf(this.#view.members)]),
    ];
  }

  #update(change: Partial<JoinRecord>): void {
    this.#record = { ...this.#record, ...change };
    writeRecord(this.#setup.context.host.layout, { ...this.#record, endpoints: this.#endpoints() });
  }
}
