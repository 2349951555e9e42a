/** `adopt` and `revert`: check the node and its cluster, plan the switch, and update kubeadm-config after the last node. */
import { existsSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import { warningLines } from '../config-file.ts';
import { checkEtcdPeers, etcdPeersOf } from '../etcd-peers.ts';
import { requireOtherCopy } from '../own-member.ts';
import { briefly, Refusal, retry, runSteps, type Step } from '../steps.ts';
import { labelOf } from '../view.ts';
import { isAdopted, readAdoption, unfinishedSwitch, updateAdoption } from './adoption.ts';
import type { EtcdRelease, Side, Switch } from './adoption.ts';
import { checkEtcdVersion, checkHealth, checkPod, runsQuorate } from './checks.ts';
import { nextVersionStep, releaseVersion } from './cluster-version.ts';
import { whyApiNotReady } from './control-plane.ts';
import { differences, originalOf, withEtcd, withQuorate } from './edits.ts';
import { imageStep, type ImageChoice } from './image-step.ts';
import { Images, versionInTag } from './images.ts';
import { KubeadmConfig } from './kubeadm-config.ts';
import { Manifest } from './manifest.ts';
import { NodeMember, type NodeContext, type Observation } from './member.ts';
import { checkSpace, checkWritable } from './node-checks.ts';
import { checkManifest } from './settings.ts';
import { Switcher } from './switch.ts';
import { keepTrial } from './trial.ts';

export interface SwitchRequest {
  readonly isApplied: boolean;
  readonly allowsDowntime: boolean;
}

export interface Switched {
  readonly name: string;
  readonly image: string;
  /** `unchanged`: the node ran that image before. `waiting`: the member runs it, and has no quorum. */
  readonly state: 'planned' | 'switched' | 'unchanged' | 'waiting';
  readonly changes: readonly string[];
  readonly steps: readonly string[];
  /** The folder with the snapshot and the former manifest. */
  readonly saved?: string | undefined;
  /** The folders in which conversions have left etcd's files. */
  readonly etcdFiles?: readonly string[] | undefined;
  /** The members that still run something else, or do not respond. */
  readonly remaining?: readonly string[] | undefined;
  /** `waiting`: for the remaining members. */
  readonly kubeadmConfig?: 'updated' | 'current' | 'waiting' | 'failed' | undefined;
  /** What kubeadm installs from now on. `isPinned`: the image that it names, and not its default series of etcd. */
  readonly kubeadm?: { readonly isPinned: boolean; readonly defaultEtcd: string | undefined } | undefined;
  /** The cluster version that the trial holds, or `failed`. */
  readonly hold?: string | undefined;
}

type Recorded = Pick<Switched, 'remaining' | 'kubeadmConfig' | 'kubeadm'>;

interface Plan {
  readonly command: Switch['command'];
  readonly image: string;
  readonly changes: readonly string[];
  readonly steps: readonly Step[];
  /** undefined if the pod stays as it is. */
  readonly switcher?: Switcher;
}

export async function adopt(context: NodeContext, request: SwitchRequest, choice: ImageChoice): Promise<Switched> {
  const member = new NodeMember(context);
  await requireOtherCopy(context, member.installed);
  const plan = resumption(member, request, 'adopt', choice.isNamed ? choice.image : undefined);
  return execute(member, plan ?? (await planAdoption(member, request, choice)), request);
}

/** `image` replaces the etcd image that the node ran before. */
export async function revert(context: NodeContext, request: SwitchRequest, image?: string): Promise<Switched> {
  const member = new NodeMember(context);
  await requireOtherCopy(context, member.installed);
  const plan = resumption(member, request, 'revert', image);
  return execute(member, plan ?? (await planReversion(member, request, image)), request);
}

function resumption(
  member: NodeMember,
  { allowsDowntime }: SwitchRequest,
  command: Switch['command'],
  wanted: string | undefined,
): Plan | undefined {
  const { node } = member.context.host;
  const unfinished = unfinishedSwitch(node);
  const image = unfinished && new Manifest(unfinished.to.manifest).image;
  if (unfinished?.command === command && image !== undefined && (wanted ?? image) === image) {
    const switcher = new Switcher(member, unfinished);
    member.context.report.say(`An earlier \`quorate ${command}\` was interrupted.`);
    return { command, image, changes: [], steps: switcher.steps(allowsDowntime), switcher };
  }
  if (!node.isStopped) return undefined;
  // A member that was declared gone in a recovery must not start again.
  throw new Refusal(
    unfinished === undefined
      ? `the member is stopped: move ${node.manifestFile} to etcd.yaml, or run \`quorate join\` after a recovery`
      : `an interrupted command has stopped the member: first run \`quorate ${unfinished.command} --apply\`, without --image`,
  );
}

async function planAdoption(member: NodeMember, request: SwitchRequest, choice: ImageChoice): Promise<Plan> {
  const { context, installed, name } = member;
  const { node, log, logHint } = context.host;
  const manifest = node.read();
  const observation = await member.identify();
  const { view, self } = observation;
  const isQuorate = self?.state === undefined ? isAdopted(node, installed) : runsQuorate(self);
  const install = imageStep(context, choice, isQuorate ? undefined : manifest.image);
  const base = { command: 'adopt', image: choice.image } as const;
  if (
    self?.state === undefined &&
    isQuorate &&
    manifest.image === choice.image &&
    !new Images(node).has(choice.image)
  ) {
    const serves = { name: 'Wait until the member serves', run: () => member.awaitServing() };
    return { ...base, changes: [], steps: [install, serves] };
  }
  if (self?.state?.isServing !== true && (!isQuorate || manifest.image === choice.image))
    throw new Refusal(`${name} does not serve (${self?.problem ?? observation.problem}): ${logHint}`);
  if (manifest.image === choice.image) {
    if (!isQuorate) throw new Refusal(`${choice.image} is the etcd that the node runs: give quorate's image`);
    return { ...base, changes: [], steps: [install] };
  }
  if (!log.exists)
    throw new Refusal(`${node.podLogsDir} has no log of the pod, by which this command follows it: restart the pod`);
  const etcdVersion = isQuorate ? undefined : self?.state?.etcdVersion;
  const peers = view === undefined ? [] : etcdPeersOf(view);
  const remedy = 'first upgrade all members to';
  for (const { who, version } of peers) checkEtcdVersion(who, version, remedy);
  if (view?.members.length !== 1) await checkEtcdPeers(context, { api: context.connect(), view }, peers, remedy);
  passed(member, `${name} runs ${self?.state?.release ?? 'quorate, and is down'}`);
  for (const line of warningLines(checkManifest(manifest)))
    if (!line.startsWith('deprecated flag')) context.report.warn(line);
  passed(member, "quorate accepts the pod's flags");
  passed(member, checkPod(manifest));
  if (view?.hasQuorum === true) {
    passed(member, checkHealth(view, isQuorate ? self : undefined));
    passed(member, (await member.compareHashes()).text);
  }
  if (!isQuorate) await checkKubeadmConfig(member);
  const from = { manifest: manifest.text, etcdVersion };
  const to = { manifest: withQuorate(manifest.text, choice.image) };
  const remember = async (): Promise<void> => {
    await install.run();
    const etcd = etcdVersion && { etcd: { image: manifest.image, version: etcdVersion }, owesHold: true };
    const isFirst = etcdVersion !== undefined || readAdoption(node).original === undefined;
    updateAdoption(node, { image: choice.image, ...etcd, ...(isFirst && { original: originalOf(manifest) }) });
  };
  return planSwitch(member, { ...base, from, to, first: { ...install, run: remember } }, observation, request);
}

/** A node whose API is down can still switch, and a later run updates kubeadm-config. */
async function checkKubeadmConfig(member: NodeMember): Promise<void> {
  const { context } = member;
  const { node } = context.host;
  if ((await whyApiNotReady(node)) !== undefined)
    return context.report.warn('the API server is not ready, so the access to kubeadm-config is not tried');
  await retry(briefly(context), () => Promise.resolve(new KubeadmConfig(node).checkWritable())).catch(
    (error: unknown) => {
      throw new Refusal(
        `cannot update kubeadm-config (${messageOf(error)}): put kubectl on the PATH, or run \`kubeadm certs renew admin.conf\``,
      );
    },
  );
  passed(member, 'kubeadm-config can be updated');
}

async function planReversion(member: NodeMember, request: SwitchRequest, image: string | undefined): Promise<Plan> {
  const { context, installed, name } = member;
  const { node, logHint } = context.host;
  const manifest = node.read();
  const observation = await member.identify();
  const { view, self } = observation;
  if (self?.state === undefined ? !isAdopted(node, installed) : !runsQuorate(self)) {
    if (self?.state?.isServing !== true) throw new Refusal(`${name} is on etcd, and does not serve: ${logHint}`);
    if ((image ?? manifest.image) !== manifest.image)
      throw new Refusal(`${name} runs etcd already: change its image with kubeadm`);
    return { command: 'revert', image: manifest.image, changes: [], steps: [] };
  }
  const etcd = chooseEtcd(member, image);
  const remedy = 'give the --image of etcd';
  checkEtcdVersion(etcd.image, etcd.version, remedy);
  if (!isSole(member, observation))
    await checkEtcdPeers(
      context,
      { api: context.connect(), view },
      [{ who: etcd.image, version: etcd.version }],
      remedy,
    );
  if (view?.members.some(({ state }) => state?.isLeader === true && state.isServing) === true)
    nextVersionStep(view, etcd.version);
  const images = new Images(node);
  const isHere = images.has(etcd.image);
  passed(member, `etcd ${etcd.version} is new enough${isHere ? ', and its image is on this node' : ''}`);
  if (view?.members.some(({ state }) => state?.alarms?.includes('CORRUPT')) === true)
    throw new Refusal('the cluster has the alarm CORRUPT: see `quorate doctor`');
  if (2 * (self?.state?.quotaUsedBytes ?? 0) > installed.config.quotaBytes)
    context.report.warn('etcd counts up to twice as much against the quota: first raise quota-backend-bytes');
  if (manifest.flags['backup-to'])
    context.report.warn('etcd writes no continuous backup, so it ends when an etcd member leads: schedule snapshots');
  const from = { manifest: manifest.text };
  const to = { manifest: withEtcd(manifest.text, etcd, readAdoption(node).original), etcdVersion: etcd.version };
  const first = isHere ? undefined : { name: `Pull ${etcd.image}`, run: () => images.pull(etcd.image) };
  return planSwitch(member, { command: 'revert', image: etcd.image, from, to, first }, observation, request);
}

function chooseEtcd({ context }: NodeMember, image: string | undefined): EtcdRelease {
  const { node } = context.host;
  let known = readAdoption(node).etcd;
  if (known === undefined && image === undefined) {
    try {
      known = new KubeadmConfig(node).formerEtcd;
    } catch (error) {
      context.report.warn(messageOf(error));
    }
  }
  if (known !== undefined && (image ?? known.image) === known.image) return known;
  if (image === undefined)
    throw new Refusal(
      'it is unknown which etcd this node should run: give --image, as `kubeadm config images list` names it',
    );
  const version = versionInTag(image);
  if (version === undefined) throw new Refusal("--image needs a tag with etcd's version, such as 3.6.14-0");
  return { image, version };
}

/** Without a quorum, only the data shows it. quorate records its peers there, and a sole member has none. */
function isSole({ installed }: NodeMember, { view }: Observation): boolean {
  if (view !== undefined) return view.members.length === 1;
  const directory = new DataDirectory(new NodeFileSystem(), installed.config);
  if (!existsSync(join(directory.memberDir, 'snap')))
    throw new Refusal(`${directory.dataDir} holds no data: see \`quorate recover\` and \`quorate join\``);
  return (directory.read('peers')?.members.length ?? 1) === 1;
}

async function planSwitch(
  member: NodeMember,
  { from, to, first, ...base }: Pick<Plan, 'command' | 'image'> & { from: Side; to: Side; first: Step | undefined },
  observation: Observation,
  { allowsDowntime, isApplied }: SwitchRequest,
): Promise<Plan> {
  const { context } = member;
  passed(member, checkWritable(context.host.node, member.installed));
  passed(member, checkSpace(context.host.node, member.installed, observation.self));
  const canStop = async (): Promise<string> => member.checkCanStop(await member.observe(), allowsDowntime);
  try {
    passed(member, await retry(briefly(context), canStop));
  } catch (error) {
    if (isApplied) throw error;
    context.report.warn(`before --apply: ${messageOf(error)}`);
  }
  const planned = { command: base.command, from, to, isSole: isSole(member, observation), saved: '', hadApi: false };
  const switcher = new Switcher(member, planned);
  return {
    ...base,
    changes: differences(new Manifest(from.manifest), new Manifest(to.manifest)),
    steps: [
      ...(first === undefined ? [] : [first]),
      ...switcher.preparation(allowsDowntime),
      ...switcher.steps(allowsDowntime),
    ],
    switcher,
  };
}

function passed({ context }: NodeMember, finding: string): void {
  context.report.say(`ok    ${finding}`);
}

async function execute(member: NodeMember, plan: Plan, { isApplied }: SwitchRequest): Promise<Switched> {
  const { context, name } = member;
  const { image, changes, switcher } = plan;
  let recorded: Recorded = {};
  const record = async (): Promise<void> => void (recorded = await updateKubeadmConfig(member, plan));
  let hold: string | undefined;
  const keep = async (): Promise<void> => void (hold = await tryToKeepTrial(member));
  // The version rises as soon as etcd has left. Any other run needs the API, to learn whether there is a trial.
  const holding =
    plan.command === 'adopt' ? [{ name: 'Hold the cluster version for etcd, if no node runs it', run: keep }] : [];
  const steps = [
    ...plan.steps,
    ...(switcher?.leavesEtcd === true ? holding : []),
    ...(switcher?.verification ?? []),
    { name: 'Update kubeadm-config, if this is the last node', run: record },
    ...(switcher?.leavesEtcd === true ? [] : holding),
  ];
  const result = { name, image, changes, steps: steps.map((step) => step.name) };
  if (!isApplied) return { ...result, state: 'planned' };
  try {
    await runSteps(context, switcher ? `Switching ${name} to ${image}.` : `${name} runs ${image} already.`, steps);
  } catch (error) {
    // A revert that has returned to quorate may have ended the hold.
    if (plan.command === 'revert' && switcher?.hasReturned === true) await tryToKeepTrial(member);
    throw error;
  }
  const etcdFiles = switcher && etcdFilesIn(member.installed.config.dataDir);
  return { ...result, ...recorded, hold, etcdFiles, state: switcher?.state ?? 'unchanged', saved: switcher?.saved };
}

function etcdFilesIn(dataDir: string): string[] {
  return globSync('{,member/}etcd-original*', { cwd: dataDir }).map((name) => join(dataDir, name));
}

/** Resolves to `Switched.hold`. */
export function tryToKeepTrial(member: NodeMember): Promise<string | undefined> {
  return keepTrial(member).catch((error: unknown) => {
    member.context.report.warn(
      `the cluster version may not be held for etcd (${messageOf(error)}): run \`quorate adopt --apply\` again`,
    );
    return 'failed';
  });
}

async function updateKubeadmConfig(member: NodeMember, { command, switcher }: Plan): Promise<Recorded> {
  const { context } = member;
  try {
    // An API server is ready before all its connections to the member are back.
    return await retry(switcher?.hadApi === true ? context : briefly(context), async () => {
      const { view, self } = await member.observe();
      if (view === undefined || self?.state === undefined) throw new Error('the member does not respond');
      const isDone = (release: string): boolean =>
        command === 'adopt'
          ? [self.state?.release, 'quorate'].includes(release)
          : release.startsWith('etcd') && !release.endsWith('API');
      const remaining = view.members.filter(({ state }) => !isDone(state?.release ?? '')).map(labelOf);
      if (remaining.length > 0) return { remaining, kubeadmConfig: 'waiting' };
      // A downgrade to an older series than the members' would never end.
      if (command === 'revert') await releaseVersion(member);
      const config = new KubeadmConfig(context.host.node);
      const isChanged = (command === 'adopt' ? config.useQuorate() : config.useEtcd(self.state.etcdVersion)).save();
      return {
        remaining,
        kubeadmConfig: isChanged ? 'updated' : 'current',
        kubeadm: { isPinned: config.isPinned, defaultEtcd: config.defaultEtcd },
      };
    });
  } catch (error) {
    context.report.warn(`kubeadm-config is not updated: ${messageOf(error)}`);
    return { kubeadmConfig: 'failed' };
  }
}
