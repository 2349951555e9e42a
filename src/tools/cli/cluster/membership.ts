/** Runs `init`, `invite`, `join`, `leave`, `members` and `can-stop`, and words their results. */
import { existsSync, fchmodSync, fstatSync } from 'node:fs';
import { resolve } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import { bootstrapDirectory } from '#member/offline/offline-member.ts';
import { NEW_CLUSTER_OPTIONS, readInstalled, requireInstalled } from '../../cluster/config-file.ts';
import { SECRET } from '../../cluster/files.ts';
import { locateCluster, type ClusterAddress } from '../../cluster/identity.ts';
import { init } from '../../cluster/init.ts';
import { chooseSettings, requireApplied, warnOfNoBackup, warnOfOwnKeys } from '../../cluster/inputs.ts';
import { invite, saveInvitation } from '../../cluster/invitation.ts';
import { join } from '../../cluster/join.ts';
import { findCluster } from '../../cluster/kubeadm/find-cluster.ts';
import { isKubeadm, type KubeadmHost } from '../../cluster/kubeadm/host.ts';
import { findMember, leave, type Leaver, type Left } from '../../cluster/leave.ts';
import { chooseMachine, clientUrlOf, interfaceAddresses, type MachineChoice } from '../../cluster/machine.ts';
import { sizeWarning, whyNotStop } from '../../cluster/quorum.ts';
import { readRecord, writeRecord } from '../../cluster/record.ts';
import { completeSettings, installedSettings, mergeSettings, withNewKeys } from '../../cluster/settings.ts';
import type { SettingsChoice } from '../../cluster/settings.ts';
import { Setup } from '../../cluster/setup.ts';
import { retry, type Context } from '../../cluster/steps.ts';
import { endpointsOf, labelOf, votersOf, type ClusterView, type MemberView } from '../../cluster/view.ts';
import { BadArguments, text, type Args } from '../data/command-parts.ts';
import { anyCluster, givenEndpoints, givenMachine, givenSettings, locked } from './context.ts';
import { optional, readInvitation, type Outcome } from './context.ts';
import { columns } from './columns.ts';
import { checkNodeSetup, withControlPlane } from './kubeadm.ts';

/** The options come first, then what the invitation says, then what the machine has. */
export function setupOf(context: Context, args: Args, invited: MachineChoice, settings: SettingsChoice): Setup {
  if (isKubeadm(context.host)) checkNodeSetup(context.host, args, context.report);
  const choices = [givenMachine(args), invited, readInstalled(context.host.layout)?.machine ?? {}];
  const machine = chooseMachine(choices, interfaceAddresses());
  return new Setup(
    context,
    machine,
    completeSettings(settings, 'give --cacert and --ca-key'),
    optional(args, 'wal-dir'),
  );
}

export function runInit(context: Context, args: Args): Promise<Outcome> {
  return locked(context, async () => {
    const { layout, isManaged } = context.host;
    const installed = installedSettings(layout, readInstalled(layout));
    const given = givenSettings(args);
    // This command creates the key at that path.
    const missingKeyFile = given.missingKeyFile === layout.backupKey ? undefined : given.missingKeyFile;
    const options = NEW_CLUSTER_OPTIONS;
    const choice = chooseSettings(context, { ...given, missingKeyFile }, installed, { options });
    if ('ca-key' in args && choice.caCertificates === undefined) throw new BadArguments('give --cacert with --ca-key');
    const setup = setupOf(context, args, {}, await withNewKeys(choice));
    warnOfOwnKeys(setup, given);
    await init(setup, bootstrapDirectory);
    requireApplied(setup, given);
    const { name } = setup.machine;
    const endpoint = clientUrlOf(setup.machine);
    const keys = [layout.caKey, layout.backupKey].filter((path) => existsSync(path));
    warnOfNoBackup(setup);
    return {
      lines: [
        `${name} ${isManaged ? 'serves' : 'will serve'} at ${endpoint}.`,
        `Keep an invitation off this machine: \`recover\` needs its keys (${keys.join(', ')}).`,
        'Next: quorate invite --name NAME --address ADDRESS --out NAME.invitation',
      ],
      json: { name, endpoint, configFile: layout.configFile, keys, isServing: isManaged },
    };
  });
}

export async function runInvite(context: Context, args: Args): Promise<Outcome> {
  // The shell's S3 credentials are not the cluster's.
  const invitation = await invite(context, givenMachine(args), { ...givenSettings(args), environment: {} });
  const json = JSON.stringify(invitation, undefined, 2);
  const out = optional(args, 'out');
  context.report.say('Next, on the new machine: quorate join FILE');
  if (out === undefined) {
    protectStdout();
    return { lines: [json], json: invitation };
  }
  saveInvitation(resolve(out), invitation);
  return { lines: [`The invitation is in ${out}.`], json: { file: resolve(out) } };
}

/** The shell creates the file of a redirection readable for all. */
function protectStdout(): void {
  try {
    if (fstatSync(1).isFile()) fchmodSync(1, SECRET);
  } catch {
    // The file belongs to another user, or its file system has no modes.
  }
}

export async function runJoin(context: Context, args: Args): Promise<Outcome> {
  if (isKubeadm(context.host)) return rejoinNode(context, context.host, args);
  const path = args['invitation'] === undefined ? undefined : text(args, 'invitation') || '-';
  if (path === undefined && !['endpoints', 'cacert', 'ca-key', 'settings'].every((name) => name in args))
    throw new BadArguments('give an invitation, or else --endpoints, --cacert, --ca-key and --settings');
  const invitation = path === undefined ? undefined : await readInvitation(path);
  return locked(context, async () => {
    const given = givenSettings(args);
    const settings = chooseSettings(context, given, invitation?.settings ?? {});
    const setup = setupOf(context, args, invitation?.machine ?? {}, settings);
    warnOfOwnKeys(setup, given);
    const endpoints = [...givenEndpoints(args), ...(invitation?.endpoints ?? [])];
    const view = await join(setup, { endpoints, clusterId: invitation?.clusterId, replace: optional(args, 'replace') });
    requireApplied(setup, given);
    const { name } = setup.machine;
    return changed(context, view, `${name} is a voter.`, { name });
  });
}

function rejoinNode(context: Context, host: KubeadmHost, args: Args): Promise<Outcome> {
  return locked(context, async () => {
    const installed = requireInstalled(host.layout);
    const setup = setupOf(context, args, {}, mergeSettings(installedSettings(host.layout, installed)));
    const { endpoints, clusterId } = await findCluster(context, installed, givenEndpoints(args));
    // The old data, which names the peers, is about to be set aside.
    writeRecord(host.layout, { ...readRecord(host.layout), endpoints });
    const view = await join(setup, { endpoints, clusterId, replace: optional(args, 'replace') });
    const { name } = setup.machine;
    return withControlPlane(context, changed(context, view, `${name} is a voter.`, { name }));
  });
}

export async function runLeave(context: Context, args: Args): Promise<Outcome> {
  const { layout } = context.host;
  const who = optional(args, 'name') ?? requireInstalled(layout);
  const run = async (): Promise<Left> => leave(context, await clusterOf(context, args, who), who);
  const { view, wasMember, own } = await (existsSync(layout.configFile) ? locked(context, run) : run());
  const name = typeof who === 'string' ? who : who.machine.name;
  if (own === undefined) {
    const result = wasMember ? 'has left, and exits by itself. Keep it from restarting' : 'is not a member';
    return changed(context, view, `${name} ${result}.`, { name, wasMember });
  }
  const { dataDir } = own.config;
  return changed(context, view, `${name} has left. Its data is kept in ${dataDir}.`, { name, wasMember, dataDir });
}

function clusterOf(context: Context, args: Args, who: Leaver): Promise<ClusterAddress> {
  return typeof who === 'string' ? anyCluster(context, args) : locateCluster(context, givenEndpoints(args));
}

function changed({ report }: Context, view: ClusterView, result: string, json: object): Outcome {
  const voters = votersOf(view).map(labelOf);
  const warning = sizeWarning(voters.length);
  if (warning !== undefined) report.warn(warning);
  const endpoints = endpointsOf(view.members);
  return {
    lines: [`${result} Voters: ${voters.join(', ')}.`, `Endpoints for clients: ${endpoints.join()}`],
    json: { ...json, clusterId: view.clusterId, voters, endpoints },
  };
}

export async function runMembers(context: Context, args: Args): Promise<Outcome> {
  const api = context.connect();
  const { endpoints, clusterId } = await anyCluster(context, args);
  const view = await api.observe(endpoints, clusterId);
  const expiries = await Promise.all(
    view.members.map(async ({ state }) => state && (await api.certificateExpiresMs(state.url))),
  );
  const commitIndex = view.members.find(({ state }) => state?.isLeader)?.state?.commitIndex;
  const members = view.members.map((member, at) => {
    const { id, name, clientUrls, peerUrls, state, problem } = member;
    const expiresMs = expiries[at];
    return {
      name,
      id,
      role: member.isLearner ? 'learner' : state?.isLeader === true ? 'leader' : 'voter',
      health: healthOf(member),
      release: state?.release,
      lag: state && commitIndex !== undefined ? Math.max(0, commitIndex - state.appliedIndex) : undefined,
      certificateExpires: expiresMs === undefined ? undefined : new Date(expiresMs).toISOString(),
      clientUrls,
      peerUrls,
      problem: healthOf(member) === 'ok' ? undefined : problem,
    };
  });
  for (const { name, id, problem } of members) if (problem) context.report.warn(`${name || id}: ${problem}`);
  const warning = view.hasQuorum ? sizeWarning(votersOf(view).length) : 'the cluster has no quorum';
  if (warning !== undefined) context.report.warn(warning);
  const rows = members.map(({ name, id, role, health, release, lag, certificateExpires }) => [
    name || '-',
    id,
    role,
    health,
    release ?? '-',
    String(lag ?? '-'),
    certificateExpires?.slice(0, 10) ?? '-',
  ]);
  const alarms = [...new Set(view.members.flatMap(({ state }) => state?.alarms ?? []))];
  return {
    lines: [
      ...columns([['NAME', 'ID', 'ROLE', 'HEALTH', 'RELEASE', 'LAG', 'EXPIRES'], ...rows]),
      ...(view.hasQuorum ? [] : ['NO QUORUM: start the missing voters, or see `quorate recover`.']),
      ...alarms.map((alarm) => `ALARM ${alarm}: see \`quorate doctor\`.`),
    ],
    json: { clusterId: view.clusterId, hasQuorum: view.hasQuorum, alarms, members },
  };
}

function healthOf({ state, isLearner }: MemberView): string {
  if (state === undefined) return 'unreachable';
  return state.isServing || isLearner ? 'ok' : 'not serving';
}

export async function runCanStop(context: Context, args: Args): Promise<Outcome> {
  const { host } = context;
  const who = optional(args, 'name') ?? requireInstalled(host.layout);
  const name = typeof who === 'string' ? who : who.machine.name;
  const { endpoints, clusterId } = await clusterOf(context, args, who);
  const check = async (): Promise<undefined> => {
    const view = await context.connect().observe(endpoints, clusterId);
    const member = findMember(view, who);
    const obstacle = member ? whyNotStop(view, member.id) : `cluster ${view.clusterId} does not list it`;
    if (obstacle !== undefined) throw new Error(obstacle);
  };
  const reason = await (args['wait'] === true ? retry(context, check) : check()).catch(messageOf);
  return {
    lines: [reason === undefined ? `${name} can stop: the others are a quorum.` : `${name} cannot stop: ${reason}`],
    json: { name, canStop: reason === undefined, reason },
    exitCode: reason === undefined ? 0 : 1,
  };
}
