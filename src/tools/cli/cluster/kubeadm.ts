/** Runs `adopt` and `revert`, and what the other commands add on a kubeadm node. It words their results. */
import { dirname, join, resolve } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { minorOf } from '#core/membership/versions.ts';
import { requireInstalled } from '../../cluster/config-file.ts';
import type { Configured } from '../../cluster/configure.ts';
import { isFile } from '../../cluster/files.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { locateCluster, type ClusterAddress } from '../../cluster/identity.ts';
import { adopt, revert, tryToKeepTrial, type Switched, type SwitchRequest } from '../../cluster/kubeadm/adopt.ts';
import { isAdopted } from '../../cluster/kubeadm/adoption.ts';
import { runsQuorate } from '../../cluster/kubeadm/checks.ts';
import { awaitApi, awaitControlPlane } from '../../cluster/kubeadm/control-plane.ts';
import { findCluster } from '../../cluster/kubeadm/find-cluster.ts';
import { isKubeadm, type KubeadmHost } from '../../cluster/kubeadm/host.ts';
import type { ImageChoice } from '../../cluster/kubeadm/image-step.ts';
import { IMAGE_FILE, RELEASE_IMAGE, versionInTag } from '../../cluster/kubeadm/images.ts';
import { isCopiedFlag, KubeadmConfig, patchAdvice } from '../../cluster/kubeadm/kubeadm-config.ts';
import { NodeMember, type NodeContext } from '../../cluster/kubeadm/member.ts';
import { checkNoCopies, managerWarnings } from '../../cluster/kubeadm/node-checks.ts';
import { preparationSteps } from '../../cluster/kubeadm/prepare.ts';
import { endTrial } from '../../cluster/kubeadm/trial.ts';
import { findMember } from '../../cluster/leave.ts';
import { peerUrlOf } from '../../cluster/machine.ts';
import { realPathOf } from '../../cluster/program.ts';
import { briefly, observeQuorum, Refusal, retry, runSteps, type Context, type Reporter } from '../../cluster/steps.ts';
import { labelOf } from '../../cluster/view.ts';
import { isWalOutside, walDirOf } from '../../cluster/wal-directory.ts';
import { BadArguments, type Args } from '../data/command-parts.ts';
import { givenSettings, locked, optional, ownConnection, type Outcome } from './context.ts';
import { maintenanceClient } from './maintenance-client.ts';

/** As in `doctor`: the member is as requested, and something else needs attention. */
const EXIT_WARNING = 2;
const FROM_MANIFEST = ['name', 'address', 'port', 'san', 'wal-dir', 'cacert', 'settings'];
const BACKUP_OPTIONS = ['backup-to', 'backup-key-file'];

export async function runAdopt(base: Context, args: Args): Promise<Outcome> {
  const context = nodeContext(base, args);
  const choice = imageChoice(args);
  for (const warning of managerWarnings(context.host.node)) context.report.warn(warning);
  if (!context.host.node.hasMember) return prepare(context, args, choice);
  const backupOption = BACKUP_OPTIONS.find((name) => name in args);
  if (backupOption !== undefined)
    throw new BadArguments(`--${backupOption} is for a node that has yet to join: here, use \`quorate configure\``);
  return switched(context, 'adopt', await ifApplied(context, args, (request) => adopt(context, request, choice)));
}

export async function runRevert(base: Context, args: Args): Promise<Outcome> {
  const context = nodeContext(base, args);
  context.host.node.read();
  const image = optional(args, 'image');
  return switched(context, 'revert', await ifApplied(context, args, (request) => revert(context, request, image)));
}

/** For `configure --end-trial`. */
export async function runEndTrial(base: Context, args: Args): Promise<Outcome> {
  const other = [...BACKUP_OPTIONS, 'set', 'settings', 'san', 'store-credentials', 'invitation', 'dry-run'].find(
    (name) => name in args,
  );
  if (other !== undefined) throw new BadArguments(`--end-trial changes no setting: omit --${other}`);
  const context = nodeContext(base, args);
  requireAdopted(context.host);
  await locked(context, () => endTrial(new NodeMember(context)));
  const line = 'The trial has ended on all nodes. `quorate revert` to etcd 3.5 or 3.6 now needs every member running.';
  return { lines: [line], json: { isTrial: false } };
}

/** After `recover`, whose state may be older than the hold of the cluster version. */
export async function withTrial(context: Context, args: Args, outcome: Outcome): Promise<Outcome> {
  if (!isKubeadm(context.host)) return outcome;
  const hold = await tryToKeepTrial(new NodeMember(nodeContext(context, args)));
  return { ...outcome, lines: [...holdLines(hold), ...outcome.lines] };
}

function nodeContext(context: Context, args: Args): NodeContext {
  const { host, timeoutMs } = context;
  if (!isKubeadm(host)) throw new Error('this command needs a kubeadm node');
  checkNoCopies(host.node);
  return { ...context, host, maintenance: maintenanceClient(ownConnection(args, host), timeoutMs) };
}

/** A plan takes no lock, because it writes nothing. */
function ifApplied<T>(context: Context, args: Args, body: (request: SwitchRequest) => Promise<T>): Promise<T> {
  const request = { isApplied: args['apply'] === true, allowsDowntime: args['allow-downtime'] === true };
  return request.isApplied ? locked(context, () => body(request)) : body(request);
}

function imageChoice(args: Args): ImageChoice {
  const [image, given] = [optional(args, 'image'), optional(args, 'image-file')];
  // In an archive, the program is in lib/.
  const dir = dirname(realPathOf(process.argv[1] ?? ''));
  const bundled = join(dir, IMAGE_FILE);
  const file = given === undefined ? (image === undefined && isFile(bundled) ? bundled : undefined) : resolve(given);
  return {
    image: image ?? RELEASE_IMAGE,
    isNamed: image !== undefined,
    file,
    programDir: dir === dirname(process.execPath) ? dir : undefined,
  };
}

function planLines(steps: readonly string[], changes: readonly string[] = []): string[] {
  return [
    ...(changes.length === 0 ? [] : ['The manifest would change:', ...changes.map((line) => `  ${line}`)]),
    '--apply would:',
    ...steps.map((step, at) => `  ${at + 1}. ${step}`),
  ];
}

function switched({ host }: NodeContext, command: 'adopt' | 'revert', result: Switched): Outcome {
  const { name, image, state, saved, etcdFiles = [], remaining = [], kubeadmConfig, hold } = result;
  if (state === 'planned') return { lines: planLines(result.steps, result.changes), json: result };
  const again = `\`quorate ${command} --apply\``;
  const kept = whatKubeadmInstalls(command, result);
  const next = {
    updated: kept,
    current: kept,
    waiting: `Next: ${again} on ${remaining.join(', ')}, one at a time. Until then, run no \`kubeadm upgrade\` or \`kubeadm join\`.`,
    failed: `Run ${again} again once the API serves: until then, kubeadm may undo this.`,
  }[kubeadmConfig ?? 'failed'];
  return {
    lines: [
      state === 'waiting' ? `${name} runs ${image}, and waits for a quorum.` : `${name} serves with ${image}.`,
      ...(saved === undefined ? [] : [`The earlier state is kept in ${saved}. It is not encrypted.`]),
      ...etcdFiles.map(
        (dir) => `etcd's files from before the conversion stay in ${dir} until you delete them. No command needs them.`,
      ),
      ...holdLines(hold),
      next,
      ...sentence(patchAdvice(host.node)),
    ],
    json: result,
    exitCode: kubeadmConfig === 'failed' || hold === 'failed' ? EXIT_WARNING : 0,
  };
}

function holdLines(hold: Switched['hold']): string[] {
  if (hold === undefined || hold === 'failed') return [];
  return [`The cluster version stays at ${hold} for a return to etcd, until \`quorate configure --end-trial\`.`];
}

function whatKubeadmInstalls(command: 'adopt' | 'revert', { image, kubeadm }: Switched): string {
  const both = '`kubeadm upgrade` and `kubeadm join`';
  if (kubeadm?.isPinned !== true)
    return `kubeadm-config names no version of etcd, so ${both} install kubeadm's default.`;
  const kept = `kubeadm-config names this image, so ${both} keep it.`;
  const { defaultEtcd } = kubeadm;
  if (command === 'adopt' || minorOf(versionInTag(image) ?? '') >= minorOf(`${defaultEtcd}.0`)) return kept;
  return `${kept} This Kubernetes expects etcd ${defaultEtcd}: before either command, upgrade etcd one minor version at a time, and remove that imageTag.`;
}

function prepare(context: NodeContext, args: Args, choice: ImageChoice): Promise<Outcome> {
  const given = givenSettings(args);
  return ifApplied(context, args, async ({ isApplied }) => {
    const steps = preparationSteps(context, choice, given);
    const json = {
      image: choice.image,
      state: isApplied ? 'prepared' : 'planned',
      steps: steps.map(({ name }) => name),
    };
    const intent = 'This node has no member, so it is prepared for `kubeadm join`.';
    if (!isApplied) return { lines: [intent, ...planLines(json.steps)], json };
    await runSteps(context, intent, steps);
    const hasFolder = optional(args, 'backup-to')?.startsWith('file:') === true;
    const patches = hasFolder ? ` --patches ${shellWord(context.host.node.patchesDir)}` : '';
    return { lines: [`The node has ${choice.image}. Next: kubeadm join … --control-plane${patches}`], json };
  });
}

export function requireAdopted({ node, layout }: KubeadmHost): void {
  checkNoCopies(node);
  if (!isAdopted(node, requireInstalled(layout))) throw new Error('this node runs etcd: run `quorate adopt` first');
}

/** For `recover` and `join`. */
export function checkNodeSetup(host: KubeadmHost, args: Args, report: Reporter): void {
  const given = [...FROM_MANIFEST, ...BACKUP_OPTIONS, 'store-credentials'].find((name) => name in args);
  if (given !== undefined)
    throw new BadArguments(
      `omit --${given}: on a kubeadm node, the settings are those of the manifest. ` +
        '`quorate configure` changes them, and `kubeadm join` adds a node under another name or address',
    );
  requireAdopted(host);
  const installed = requireInstalled(host.layout);
  if (peerUrlOf({ ...installed.machine, extraNames: [] }) !== installed.peerUrl)
    throw new Error(
      `this command needs TLS, and the peer port right after the client port, unlike ${installed.peerUrl}`,
    );
  if (walDirOf(installed) !== '' && !isWalOutside(installed.config))
    throw new Error("this command needs the pod's --wal-dir at its default place, or outside the data directory");
  report.say(`To stop the member of a node, run there: ${host.node.stopCommand.map(shellWord).join(' ')}`);
}

/** After `recover` or `join`. On a kubeadm node, it waits until the components that cached the old history have restarted. */
export async function withControlPlane(context: Context, outcome: Outcome): Promise<Outcome> {
  if (!isKubeadm(context.host)) return outcome;
  context.report.say("Waiting for the node's API server and controllers to restart.");
  return warnUnless(awaitControlPlane(context, context.host.node), context, outcome);
}

/** After `configure`. The operator's next command restarts another member, and this API server must serve by then. */
export async function withApi(context: Context, outcome: Outcome): Promise<Outcome> {
  return isKubeadm(context.host) ? warnUnless(awaitApi(context, context.host.node), context, outcome) : outcome;
}

async function warnUnless(ready: Promise<void>, context: Context, outcome: Outcome): Promise<Outcome> {
  try {
    await ready;
    return outcome;
  } catch (error) {
    context.report.warn(`the member serves, but the control plane needs attention: ${messageOf(error)}`);
    return { ...outcome, exitCode: EXIT_WARNING };
  }
}

/** For `configure`. A stopped member may hold the data of a cluster that a recovery has replaced. */
export async function clusterToJoin(
  context: Context & { readonly host: KubeadmHost },
): Promise<ClusterAddress | undefined> {
  const { node, layout } = context.host;
  if (!node.isStopped) return undefined;
  return findCluster({ ...context, timeoutMs: 0 }, requireInstalled(layout), []).catch((error: unknown) => {
    if (error instanceof Refusal)
      context.report.warn(
        "several clusters serve: stop the obsolete one. The settings are compared with the cluster of this node's data",
      );
    return undefined;
  });
}

/** After `configure`. It copies the flags in `names` and the backup to kubeadm-config, once no member differs in them. */
export async function recordSettings(
  context: Context & { readonly host: KubeadmHost },
  names: readonly string[],
  { state, differing }: Configured,
  cluster: ClusterAddress | undefined,
): Promise<Outcome> {
  const { node } = context.host;
  if (state === 'planned') return { lines: [], json: {} };
  const outcome = (kubeadmConfig: Switched['kubeadmConfig'], line: string): Outcome => ({
    lines: [line, ...sentence(patchAdvice(node))],
    json: { kubeadmConfig },
    exitCode: kubeadmConfig === 'failed' ? EXIT_WARNING : 0,
  });
  const next = 'Next: the same on each remaining node, one at a time';
  try {
    const { endpoints, clusterId } = cluster ?? (await locateCluster(context));
    const view = await retry(briefly(context), () => observeQuorum(context.connect(), endpoints, clusterId));
    if (findMember(view, requireInstalled(context.host.layout)) === undefined)
      return outcome('waiting', `Cluster ${view.clusterId} does not list this member. Next: \`quorate join\`.`);
    const remaining = new Set([
      ...differing.filter(({ settings }) => settings.some((name) => isCopiedFlag(name, names))).map(({ name }) => name),
      ...view.members.filter((each) => !runsQuorate(each)).map(labelOf),
    ]);
    if (remaining.size > 0) {
      const key = node.read().flags['backup-key-file'];
      const withKey = key === undefined ? '' : `, with a copy of ${key} as --backup-key-file`;
      return outcome('waiting', `${next}${withKey}. kubeadm-config waits for ${[...remaining].join(', ')}.`);
    }
    // The API server may have lost its connection to the member.
    const { isChanged, omitted } = await retry(context, () => {
      const config = new KubeadmConfig(node).useSettings(names);
      return Promise.resolve({ isChanged: config.save(), omitted: config.omittedSecrets.join(', ') });
    });
    return outcome(
      isChanged ? 'updated' : 'current',
      omitted === ''
        ? 'kubeadm-config has these settings, so kubeadm keeps them.'
        : `kubeadm-config has these settings, but no secrets: give kubeadm a patch that sets ${omitted}.`,
    );
  } catch (error) {
    context.report.warn(`kubeadm-config is not updated: ${messageOf(error)}`);
    return outcome('failed', 'Run this command again once the API serves: until then, kubeadm may undo this.');
  }
}

function sentence(text: string | undefined): string[] {
  return text === undefined ? [] : [`${text}.`];
}
