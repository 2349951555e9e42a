/** Runs `recover`, and words its results. */
import { resolve, sep } from 'node:path';
import { FORCE_NEW_CLUSTER } from '#core/raft/rejoining-advice.ts';
import type { BackupKey } from '#adapters/backup/key.ts';
import type { Target } from '#adapters/backup/target.ts';
import { NEW_CLUSTER_OPTIONS, readInstalled } from '../../cluster/config-file.ts';
import { describeMember } from '../../cluster/description.ts';
import { isFile } from '../../cluster/files.ts';
import { locateCluster } from '../../cluster/identity.ts';
import { chooseSettings, requireApplied, warnOfNoBackup, warnOfOwnKeys } from '../../cluster/inputs.ts';
import type { Invitation } from '../../cluster/invitation.ts';
import { clientUrlOf } from '../../cluster/machine.ts';
import { realPathOf } from '../../cluster/program.ts';
import { ownDirectories, planRecovery, recover, type RecoveryRequest } from '../../cluster/recover.ts';
import { BACKUP, lossOf, type Survey } from '../../cluster/recovery-plan.ts';
import { adoptEnvironment, backupUrlOf, completeSettings, installedSettings } from '../../cluster/settings.ts';
import type { Setup } from '../../cluster/setup.ts';
import { stagingPathOf } from '../../cluster/staging.ts';
import type { Context } from '../../cluster/steps.ts';
import { keysOf, targetOf } from '../data/backup-commands.ts';
import { BadArguments, refuseTimeAgo, text, type Args } from '../data/command-parts.ts';
import { columns } from './columns.ts';
import { givenEndpoints, givenSettings, listOf, locked, optional, readInvitation, type Outcome } from './context.ts';
import { withControlPlane, withTrial } from './kubeadm.ts';
import { setupOf } from './membership.ts';
import { highestRevisionOf, keyIn, StoredSurvivors } from './survivors.ts';

const WITHOUT_CA = `give --cacert and --ca-key, or --invitation. Without them, ${FORCE_NEW_CLUSTER}: see "Force a new cluster" in docs/restore.md`;

interface Sources extends Pick<RecoveryRequest, 'from' | 'choice'> {
  readonly dirs: readonly string[];
  readonly target: Target;
}

export async function runRecover(context: Context, args: Args): Promise<Outcome> {
  const { host, report } = context;
  const invitation = 'invitation' in args ? await readInvitation(text(args, 'invitation') || '-') : undefined;
  return locked(context, async () => {
    const installed = installedSettings(host.layout, readInstalled(host.layout));
    const given = givenSettings(args);
    const isUnknown = installed.options === undefined && invitation === undefined;
    const stored = isUnknown ? { options: NEW_CLUSTER_OPTIONS } : (invitation?.settings ?? {});
    const settings = chooseSettings(context, given, installed, stored);
    completeSettings(settings, WITHOUT_CA);
    // The invitation's name and address are those of the machine that it was made for.
    const setup = setupOf(context, args, { extraNames: invitation?.machine.extraNames }, settings);
    warnOfOwnKeys(setup, given);
    if (isUnknown && !('settings' in args))
      report.say("The new cluster gets the defaults of `init`. For the lost cluster's settings, give --settings.");
    adoptEnvironment(setup.settings.environment);
    const { dirs, from, target, choice } = sourcesOf(setup, args);
    const { endpoints, clusterId } = await locateCluster(context, [
      ...givenEndpoints(args),
      ...(invitation?.endpoints ?? []),
    ]);
    let states: object[] = [];
    const keys = formerKeys(setup, args, invitation);
    const survivorsIn = (paths: readonly string[]): StoredSurvivors =>
      new StoredSurvivors(paths, setup.settings, target, report, setup, keys);
    const request: RecoveryRequest = {
      survivors: survivorsIn(dirs),
      rewind: from === BACKUP || isFile(from ?? '') ? survivorsIn(dirs.filter(isFile)) : undefined,
      savedRevision: () => highestRevisionOf(dirs.filter(isFile)),
      from,
      choice,
      gone: listOf(args, 'gone'),
      endpoints,
      // The operator's own endpoints name the old cluster, whatever its ID.
      clusterIds: 'endpoints' in args ? [] : [clusterId ?? [], invitation?.clusterId ?? []].flat(),
      onSurvey: (survey) => {
        states = survey.candidates.map((each) => ({ ...each, loses: lossOf(each, survey) }));
        for (const line of surveyLines(survey)) report.say(line);
      },
    };
    const outcome =
      args['apply'] === true
        ? await withTrial(context, args, await applied(setup, request))
        : await planned(setup, request);
    if (args['apply'] === true) requireApplied(setup, given);
    warnOfNoBackup(setup);
    return { ...outcome, json: { ...outcome.json, states } };
  });
}

function formerKeys({ context, installed }: Setup, args: Args, invitation?: Invitation): (BackupKey | undefined)[] {
  const given = optional(args, 'key-file') === undefined ? [] : keysOf(args);
  const kept = installed === undefined ? [] : keysOf({ 'key-file': describeMember(context.host.layout).keyFiles });
  return [...given, ...kept, ...[keyIn(invitation?.settings ?? {}) ?? []].flat()];
}

function sourcesOf(setup: Setup, args: Args): Sources {
  const generation = optional(args, 'generation');
  // --apply must take the state that the rehearsal showed.
  refuseTimeAgo(args, 'at-time');
  const target = { ...targetOf(args, 'at'), generation };
  const selector = ['generation', 'at-revision', 'at-time'].find((name) => name in args);
  const named = optional(args, 'from') ?? (selector === undefined ? undefined : BACKUP);
  if (selector !== undefined && named !== BACKUP) throw new BadArguments(`--${selector} needs --from backup`);
  const from = named === undefined || named === BACKUP ? named : resolve(named);
  const paths = [(args['path'] ?? []) as string[]].flat().map((path) => resolve(path));
  const own = ownDirectories(setup);
  const current = (dir: string): string => (dir === resolve(setup.dataDir) ? (own[0] ?? dir) : dir);
  const given = [...paths, ...(from === undefined || from === BACKUP ? [] : [from])];
  const dirs = [...new Set([...own, ...given.map(current)])];
  const staging = `${realPathOf(resolve(stagingPathOf(setup)))}${sep}`;
  const staged = dirs.find((dir) => `${realPathOf(dir)}${sep}`.startsWith(staging));
  if (staged !== undefined) throw new Error(`the new data is built in place of ${staged}: move it elsewhere first`);
  const { name, address, port } = setup.machine;
  const point = (target.revision ?? target.timeMs) === undefined ? generation : target;
  const choice = JSON.stringify([from, point, paths, backupUrlOf(setup.settings), name, address, port]);
  return { dirs, from: from && current(from), target, choice };
}

function surveyLines(survey: Survey): string[] {
  const rows = survey.candidates.map((each) => [
    each.source,
    String(each.revision ?? '-'),
    lossOf(each, survey),
    each.detail,
  ]);
  return columns([['STATE', 'REVISION', 'WOULD LOSE', 'DETAIL'], ...rows]);
}

async function planned(setup: Setup, request: RecoveryRequest): Promise<Outcome> {
  const { chosen, obstacles } = await planRecovery(setup, request);
  return {
    lines: [
      ...(chosen === undefined ? [] : [`--apply would recover revision ${chosen.revision} from ${chosen.source}.`]),
      ...obstacles.map((obstacle) => `Before --apply: ${obstacle}`),
    ],
    json: { isApplied: false, source: chosen?.source, revision: chosen?.revision, obstacles },
  };
}

async function applied(setup: Setup, request: RecoveryRequest): Promise<Outcome> {
  const { source, revision, gone, isDialed } = await recover(setup, request);
  const endpoint = clientUrlOf(setup.machine);
  const serves = setup.context.host.isManaged ? 'serves' : 'will serve';
  const fate = isDialed
    ? `The members ${gone.join(', ')} stop when they reach this one, and keep their data.`
    : `Keep the members ${gone.join(', ')} off until \`join\` has run on one of them: they do not know this address, and could form the old cluster again.`;
  const isNode = setup.context.host.layout.pod !== undefined;
  return withControlPlane(setup.context, {
    lines: [
      `Recovered all writes up to revision ${revision} from ${source}. ${setup.machine.name} ${serves} at ${endpoint}.`,
      ...(gone.length === 0 ? [] : [fate]),
      isNode
        ? 'Next: `quorate join` on each other node.'
        : 'Next: a new `quorate invite` here, and `quorate join` on each other machine.',
    ],
    json: { isApplied: true, source, revision, endpoint, gone },
  });
}
