/**
 * `recover`: starts a cluster of one member from the newest surviving state, under a new identity and a raised revision.
 *
 * The new data directory is built beside the old one. Until it is in place, a second run decides everything anew,
 * because the old cluster may have served in between.
 */
import { randomUUID } from 'node:crypto';
import { resolve } from 'node:path';
import { safeText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { Growth } from '#adapters/backup/growth.ts';
import { REVISIONS_AHEAD } from '#member/restore/restore-backup.ts';
import { hasData, treeBytes } from './files.ts';
import { recordGivenUp } from './given-up.ts';
import { clientUrlOf, peerUrlOf } from './machine.ts';
import { requireNoQuorum, requireOtherCopy, type OpenCopy } from './own-member.ts';
import { acceptsConnections, checkDiskSpace, checkPorts } from './preflight.ts';
import { BACKUP_IDLE_MS } from './read-backup.ts';
import { readRecord, writeRecord, type RecoverRecord } from './record.ts';
import {
  BACKUP,
  choiceText,
  chooseCandidate,
  growthText,
  maybeNewer,
  recoveryObstacles,
  type Candidate,
  type Survey,
} from './recovery-plan.ts';
import type { Setup } from './setup.ts';
import { checkStaging, type Staging } from './staging.ts';
import { Refusal, retry, runSteps, type Step } from './steps.ts';
import { endpointsOf, labelOf, votersOf, type ClusterView, type ListedMember, type MemberStatus } from './view.ts';
import { asidePathOf } from './wal-directory.ts';

export interface NewIdentity {
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly token: string;
}

export interface Restored {
  /** The last one that is known to be committed, before it was raised. */
  readonly revision: number;
  /** Of the old cluster. */
  readonly voters: readonly ListedMember[];
}

/** The surviving directories, which must be stopped, and the backup. */
export interface Survivors {
  survey(): Promise<Survey>;
  restore(candidate: Candidate, identity: NewIdentity): Promise<Restored>;
  /** Restores into a temporary directory. */
  rehearse(candidate: Candidate): Promise<Restored>;
  /** For the backup, those of its latest generation. `workDir` is a free path for a copy; by default, one in TMPDIR. */
  votersOf(source: string, workDir?: string): Promise<readonly ListedMember[]>;
  /** What the backup has gained since the survey, and in at least `watchMs`. Nothing if it is unreachable. */
  growth(clusterTag: string | undefined, watchMs: number): Promise<readonly Growth[]>;
}

export interface RecoveryRequest {
  readonly survivors: Survivors;
  /** If `from` is the backup or a snapshot: the survivors without the directories, which running members hold. */
  readonly rewind?: Survivors | undefined;
  /** With `rewind`: the highest revision of the snapshot files. */
  savedRevision?(): Promise<number>;
  /** The source to use, in place of the newest. */
  readonly from: string | undefined;
  /** Differs if the arguments could lead to another state. */
  readonly choice: string;
  readonly gone: readonly string[];
  /** Of the old cluster. */
  readonly endpoints: readonly string[];
  /** The IDs that the machine and the invitation know it by. */
  readonly clusterIds?: readonly string[];
  onSurvey(survey: Survey): void;
}

export interface RecoveryPlan {
  readonly chosen: Candidate | undefined;
  readonly obstacles: readonly string[];
}

export interface Recovered {
  readonly source: string;
  readonly revision: number;
  /** The old cluster's other voters. */
  readonly gone: readonly string[];
  /** Whether they dial this member's address, and so learn of the recovery. */
  readonly isDialed: boolean;
}

const START = 'Start the member';
/** A cluster under writes extends its backup within this many intervals. */
const WATCH_INTERVALS = 3;
const WATCH_MS_MAX = 30_000;

/**
 * Changes nothing, but stops this machine's member while it reads the directory. It never stops a member of a quorum, or
 * one that runs on a deleted WAL.
 */
export async function planRecovery(setup: Setup, request: RecoveryRequest): Promise<RecoveryPlan> {
  checkStaging(setup);
  const { rewind } = request;
  if (rewind !== undefined) {
    const views = await observeAll(setup, request);
    const serving = views.find(({ hasQuorum }) => hasQuorum);
    if (serving !== undefined) return planRewind(setup, { ...request, survivors: rewind }, serving);
    if (await requireSaved(setup, request))
      return rehearse(setup, { ...request, survivors: rewind }, views.flatMap(votersOf));
  }
  return whileStopped(setup, request, (listed) => rehearse(setup, request, listed));
}

async function rehearse(
  setup: Setup,
  request: RecoveryRequest,
  listed: readonly ListedMember[],
): Promise<RecoveryPlan> {
  const { survey, chosen, laterVoters } = await choose(setup, request);
  if (chosen === undefined) return { chosen, obstacles: [choiceText(survey)] };
  const restored = await request.survivors.rehearse(chosen);
  const voters = [...restored.voters, ...laterVoters, ...listed];
  warnOfUnlisted(setup, voters, request);
  return {
    chosen: { ...chosen, revision: restored.revision },
    obstacles: [
      ...(await liveWriters(setup, request, chosen, voters)),
      ...(await obstaclesOf(setup, voters, request.gone)),
    ],
  };
}

/** Resolves to whether this machine's member runs on a deleted WAL. Refuses unless a given snapshot then has its revision. */
function requireSaved({ context, installed }: Setup, request: RecoveryRequest): Promise<boolean> {
  const isSaved = async ({ revision = Infinity }: OpenCopy): Promise<boolean> =>
    request.rewind !== undefined && ((await request.savedRevision?.()) ?? 0) >= revision;
  return requireOtherCopy(context, installed, isSaved, 'run `quorate recover --from FILE`');
}

async function planRewind(setup: Setup, request: RecoveryRequest, serving: ClusterView): Promise<RecoveryPlan> {
  const survey = await request.survivors.survey();
  request.onSurvey(survey);
  const chosen = chooseCandidate(survey, request.from);
  if (chosen === undefined) return { chosen, obstacles: [choiceText(survey)] };
  const { revision, voters } = await request.survivors.rehearse(chosen);
  const current = Math.max(...serving.members.map(({ state }) => state?.revision ?? 0));
  const others = new Set(othersOf(setup, [...voters, ...votersOf(serving)]).map(labelOf));
  const obstacle =
    `cluster ${serving.clusterId} serves with a quorum at revision ${current}. To give up its later writes, ` +
    `stop all its members first${others.size === 0 ? '' : `, and give --gone ${[...others].join()}`}`;
  return { chosen: { ...chosen, revision }, obstacles: [obstacle] };
}

export async function recover(setup: Setup, request: RecoveryRequest): Promise<Recovered> {
  const resumed = await sameRecovery(setup, request);
  if (resumed !== undefined) {
    if (!(await acceptsConnections(peerUrlOf(setup.machine)))) {
      // The old cluster may have returned meanwhile. The new one may be starting, and has no other member.
      refuseQuorum((await observeAll(setup, request)).filter(({ members }) => othersOf(setup, members).length > 0));
      const grown = (await growthOf(setup, request, resumed.clusterTag)).find(({ kind }) => kind === 'replaced');
      if (grown !== undefined) throw new Refusal(growthText(grown, resumed.voters));
      await requireGone(
        setup,
        resumed.voters,
        resumed.voters.map(({ id }) => id),
      );
    }
    const start = { name: START, run: () => startRecovered(setup, resumed) };
    await runSteps(setup.context, `Completing the recovery from ${resumed.source}.`, [start]);
  }
  const { source, revision, voters } =
    resumed ??
    (await whileStopped(setup, request, (listed) =>
      setup.withStaging((staging) => recoverAnew(setup, request, listed, staging)),
    ));
  const isDialed = voters.some(({ peerUrls }) => peerUrls.includes(peerUrlOf(setup.machine)));
  return { source, revision, gone: [...new Set(othersOf(setup, voters).map(labelOf))], isDialed };
}

/** This machine's data directory, and then those that interrupted runs have set aside, as far as they exist. */
export function ownDirectories(setup: Setup): string[] {
  const record = unfinishedRecovery(setup);
  return [setup.dataDir, record?.asideDir ?? [], record?.supersededDirs ?? []]
    .flat()
    .filter((dir) => hasData(dir))
    .map((dir) => resolve(dir));
}

function unfinishedRecovery({ context }: Setup): RecoverRecord | undefined {
  const record = readRecord(context.host.layout);
  return record?.operation === 'recover' && record.isDone !== true ? record : undefined;
}

/** The record of a recovery that was interrupted with its new data in place. */
function installedRecovery(setup: Setup): RecoverRecord | undefined {
  const record = unfinishedRecovery(setup);
  const isSetAside = record?.asideDir === undefined || hasData(record.asideDir);
  return isSetAside && hasData(setup.dataDir) ? record : undefined;
}

async function sameRecovery(setup: Setup, { choice, survivors }: RecoveryRequest): Promise<RecoverRecord | undefined> {
  const { context, machine, dataDir } = setup;
  const record = installedRecovery(setup);
  if (record?.choice !== choice) return undefined;
  // If others have joined since, that recovery has succeeded, and this is a new one.
  const members = await retry(context, async () => {
    const view = await context
      .connect()
      .observe([clientUrlOf(machine)])
      .catch(() => undefined);
    try {
      return view?.members ?? (await survivors.votersOf(resolve(dataDir)));
    } catch (error) {
      // A member that is just starting neither responds nor releases its directory.
      throw new Error(
        `the member of an interrupted recovery does not respond, and ${dataDir} cannot be read (${messageOf(error)}). ` +
          'To recover anew, stop that member and choose a state with another --from',
        { cause: error },
      );
    }
  });
  return members.length > 1 ? undefined : record;
}

/** A failure leaves the recovery unfinished, so that the next run still checks the old cluster. */
async function startRecovered(setup: Setup, record: RecoverRecord): Promise<void> {
  const { host } = setup.context;
  host.start();
  if (host.isManaged) await setup.awaitServing();
  const endpoints = [clientUrlOf(setup.machine)];
  const hints = readRecord(host.layout)?.hints ?? [];
  writeRecord(host.layout, { ...record, isDone: true, paused: undefined, endpoints, hints });
}

async function recoverAnew(
  setup: Setup,
  request: RecoveryRequest,
  listed: readonly ListedMember[],
  staging: Staging,
): Promise<RecoverRecord> {
  const { context, machine, dataDir } = setup;
  const { layout } = context.host;
  await requireGone(setup, listed, request.gone);
  await checkPorts(context, machine);
  const { survey, chosen, laterVoters } = await choose(setup, request, staging.dir);
  if (chosen === undefined) throw new Refusal(choiceText(survey));
  const { source } = chosen;
  checkDiskSpace(dataDir, source === BACKUP ? 0 : treeBytes(source));
  const identity = { dataDir: staging.dir, name: machine.name, peerUrl: peerUrlOf(machine), token: randomUUID() };
  let record: RecoverRecord = { operation: 'recover', choice: request.choice, source, revision: 0, voters: [] };
  const restore = async (): Promise<void> => {
    const { revision, voters } = await request.survivors.restore(chosen, identity);
    if (request.from === undefined && revision < (chosen.revision ?? 0))
      throw new Refusal(`${source} restores only revision ${revision}: choose a state with --from`);
    record = { ...record, revision, clusterTag: chosen.clusterTag, voters: [...voters, ...laterVoters, ...listed] };
    warnOfUnlisted(setup, record.voters, request);
    const writers = await liveWriters(setup, request, chosen, record.voters);
    if (writers.length > 0) throw new Refusal(writers.join('; '));
    await requireGone(setup, record.voters, request.gone);
    const tags = survey.candidates.flatMap(({ clusterTag }) => clusterTag ?? []);
    const clusters = [...tags, ...(request.clusterIds ?? [])];
    recordGivenUp(staging.dir, { voters: record.voters, clusters, earlier: ownDirectories(setup) });
  };
  const replaceData = async (): Promise<void> => {
    if (source !== resolve(dataDir)) await supersedeInstalled(setup);
    setup.writeConfiguration([]);
    const asideDir = hasData(dataDir) ? asidePathOf(setup) : ownDirectories(setup)[0];
    record = { ...record, asideDir, supersededDirs: unfinishedRecovery(setup)?.supersededDirs };
    const hints = new Set([...(readRecord(layout)?.hints ?? []), ...request.endpoints, ...endpointsOf(record.voters)]);
    writeRecord(layout, { ...record, endpoints: request.endpoints, hints: [...hints] });
    await setup.setDataAside(record.asideDir);
    staging.install();
  };
  // The backup may be down for the same cause as the cluster, which must not prevent the recovery.
  const warnOnly = (step: Step): Step => ({
    name: step.name,
    run: () =>
      Promise.resolve()
        .then(() => step.run())
        .catch((error: unknown) => context.report.warn(messageOf(error))),
  });
  await runSteps(context, `Recovering from ${source} as a new cluster with the member ${machine.name}.`, [
    ...setup.backupSteps(undefined, BACKUP_IDLE_MS).map(warnOnly),
    ...setup.walSteps(),
    { name: 'Restore into a new directory', run: restore },
    ...setup.certificateSteps(),
    { name: 'Write the configuration, and set the old data aside', run: replaceData },
    { name: START, run: () => startRecovered(setup, record) },
  ]);
  return record;
}

/** Sets aside what an interrupted run has restored. `asideDir` keeps naming the real survivor. */
async function supersedeInstalled(setup: Setup): Promise<void> {
  const record = installedRecovery(setup);
  if (record === undefined) return;
  const path = asidePathOf(setup);
  writeRecord(setup.context.host.layout, { ...record, supersededDirs: [...(record.supersededDirs ?? []), path] });
  await setup.setDataAside(path);
}

/** `laterVoters` are those of the states that may be newer than the chosen one, which lacks a voter that joined later. */
async function choose(
  setup: Setup,
  request: RecoveryRequest,
  workDir?: string,
): Promise<{ survey: Survey; chosen: Candidate | undefined; laterVoters: ListedMember[] }> {
  const { context, dataDir } = setup;
  const { survivors } = request;
  const survey = await survivors.survey();
  request.onSurvey(survey);
  const chosen = chooseCandidate(survey, request.from);
  const earlier = chosen?.source === resolve(dataDir) ? installedRecovery(setup) : undefined;
  // Its raised revision would promise writes that it lacks. Once others have joined, it is a cluster like any other.
  if (earlier !== undefined && (await survivors.votersOf(resolve(dataDir), workDir)).length === 1) {
    throw new Refusal(
      `${dataDir} holds revision ${earlier.revision} of ${earlier.source}, from an interrupted recovery: repeat that ` +
        `command, or choose another state. If that member has served since, move ${context.host.layout.recordFile} away`,
    );
  }
  const laterVoters: ListedMember[] = [];
  for (const source of chosen === undefined ? [] : maybeNewer(survey, chosen)) {
    try {
      laterVoters.push(...(await survivors.votersOf(source, workDir)));
    } catch (error) {
      context.report.warn(`${source} may list further voters, which must be off too: ${messageOf(error)}`);
    }
  }
  return { survey, chosen, laterVoters };
}

function growthOf(setup: Setup, { survivors }: RecoveryRequest, clusterTag?: string): Promise<readonly Growth[]> {
  const intervalMs = setup.planned.config.backup?.intervalMs ?? 0;
  return survivors.growth(clusterTag, Math.min(WATCH_INTERVALS * intervalMs, WATCH_MS_MAX));
}

/** One obstacle for each writer of the backup. A rehearsal that still runs must not block the real recovery. */
async function liveWriters(
  setup: Setup,
  request: RecoveryRequest,
  { clusterTag }: Candidate,
  voters: readonly ListedMember[],
): Promise<string[]> {
  const obstacles: string[] = [];
  for (const growth of await growthOf(setup, request, clusterTag)) {
    if (growth.kind === 'sibling') setup.context.report.warn(growthText(growth, voters));
    else obstacles.push(growthText(growth, voters));
  }
  return obstacles;
}

/** Such an endpoint may be that of a member that has left, or of a load balancer, so it is no obstacle. */
function warnOfUnlisted(setup: Setup, voters: readonly ListedMember[], { endpoints }: RecoveryRequest): void {
  const { context, machine, installed } = setup;
  const known = [clientUrlOf(machine), installed?.clientUrl, ...voters.flatMap(({ clientUrls }) => clientUrls)];
  const unlisted = endpoints.filter((url) => !known.includes(url)).map(safeText);
  if (unlisted.length > 0)
    context.report.warn(`no state lists a voter at ${unlisted.join(', ')}: if one joined later, it must be off too`);
}

/**
 * Refuses while the old cluster has a quorum. Otherwise stops this machine's member for `body`, which gets the voters
 * that a running member lists. A member that this or an interrupted run has stopped is started again.
 */
async function whileStopped<T>(
  setup: Setup,
  request: RecoveryRequest,
  body: (listed: readonly ListedMember[]) => Promise<T>,
): Promise<T> {
  const { context, installed, dataDir } = setup;
  const { host, report } = context;
  const views = await observeAll(setup, request);
  // Such a cluster may have been recovered elsewhere, with this member declared gone.
  const isLeftOut = views.some(
    ({ hasQuorum, members }) =>
      hasQuorum && !members.some(({ peerUrls }) => peerUrls.includes(installed?.peerUrl ?? '')),
  );
  try {
    refuseQuorum(views);
    const record = readRecord(host.layout);
    const listed = [
      ...(record?.paused ?? []),
      ...(unfinishedRecovery(setup)?.voters ?? []),
      ...views.flatMap((view) => votersOf(view).map(listedOf)),
    ];
    const advice = 'check `quorate members` and `quorate certs`';
    const runs =
      (await requireSaved(setup, request)) ||
      (installed !== undefined && ((await requireNoQuorum(context, installed, advice)) || host.mayStart?.() === true));
    if (runs) {
      report.say("Stopping this machine's member, which has no quorum, to read its directory.");
      writeRecord(host.layout, { ...record, paused: listed });
      await host.pause(dataDir);
    }
    return await body(listed);
  } finally {
    const record = readRecord(host.layout);
    if (record?.paused !== undefined) {
      if (hasData(dataDir) && !isLeftOut) {
        report.say("Starting this machine's member again.");
        host.resume();
      }
      writeRecord(host.layout, { ...record, paused: undefined });
    }
  }
}

/** One view for each endpoint that responds, because they may belong to different clusters. */
async function observeAll(
  setup: Setup,
  { endpoints, clusterIds = [] }: Pick<RecoveryRequest, 'endpoints' | 'clusterIds'>,
): Promise<ClusterView[]> {
  const api = setup.context.connect(await setup.temporaryCredentials());
  const views = (await Promise.all(endpoints.map((url) => api.observe([url]).catch(() => [])))).flat();
  const unrelated = views.filter((view) => isUnrelated(view, clusterIds));
  for (const id of new Set(unrelated.map(({ clusterId }) => clusterId)))
    setup.context.report.warn(`another cluster, ${id}, responds at an address that this one has had`);
  return views.filter((view) => !unrelated.includes(view));
}

/** A former member's machine may serve another cluster by now. One that has replaced this cluster has a raised revision. */
function isUnrelated({ clusterId, members }: ClusterView, ownIds: readonly string[]): boolean {
  const revisions = members.flatMap(({ state }) => state?.revision ?? []);
  return (
    ownIds.length > 0 && !ownIds.includes(clusterId) && revisions.length > 0 && Math.max(...revisions) < REVISIONS_AHEAD
  );
}

function refuseQuorum(views: readonly ClusterView[]): void {
  const serving = views.find(({ hasQuorum }) => hasQuorum);
  if (serving === undefined) return;
  throw new Refusal(
    `cluster ${serving.clusterId} serves with a quorum: use \`quorate join\`, with --replace for a lost member. ` +
      'To return to an earlier state, stop all its members first',
  );
}

function listedOf({ id, name, peerUrls, clientUrls, isLearner }: ListedMember): ListedMember {
  return { id, name, peerUrls, clientUrls, isLearner };
}

/** Lists each voter once, and leaves out this machine's own. */
function othersOf({ machine, installed }: Setup, voters: readonly ListedMember[]): ListedMember[] {
  const own = [peerUrlOf(machine), installed?.peerUrl];
  return [...new Map(voters.map((voter) => [voter.id, voter])).values()]
    .filter(({ peerUrls }) => !peerUrls.some((url) => own.includes(url)))
    .sort((a, b) => a.name.localeCompare(b.name));
}

async function obstaclesOf(setup: Setup, voters: readonly ListedMember[], gone: readonly string[]): Promise<string[]> {
  const { machine, installed } = setup;
  // This machine's member is stopped. If its former address responds, the machine is a clone.
  const former = voters.filter(
    ({ peerUrls }) => peerUrls.includes(installed?.peerUrl ?? '') && !peerUrls.includes(peerUrlOf(machine)),
  );
  const others = await Promise.all(
    [...othersOf(setup, voters), ...former].map(async (voter) => {
      const open = await Promise.all([...voter.peerUrls, ...voter.clientUrls].map(acceptsConnections));
      const responds = open.includes(true);
      if (!responds) return { ...voter, responds };
      return { ...voter, responds, problem: await whyNotAsked(setup, voter), openCopy: await openCopyOf(setup, voter) };
    }),
  );
  // A state may list voters that the machine did not know of. The advice to stop them must not cost a quorum.
  const endpoints = endpointsOf(others.filter(({ responds }) => responds));
  if (endpoints.length > 0) refuseQuorum(await observeAll(setup, { endpoints }));
  return recoveryObstacles(others, [...gone, ...former.map(({ id }) => id)]);
}

/** A voter that rejects this machine's certificate shows no quorum either. Its peer port responds without one. */
async function whyNotAsked(setup: Setup, { peerUrls }: ListedMember): Promise<string | undefined> {
  const api = setup.context.connect(await setup.temporaryCredentials());
  return Promise.any(peerUrls.map((url) => api.reachPeer(url))).then(
    () => undefined,
    (error: AggregateError) => error.errors.map(messageOf).join('; '),
  );
}

async function openCopyOf(setup: Setup, { clientUrls }: ListedMember): Promise<MemberStatus | undefined> {
  const api = setup.context.connect(await setup.temporaryCredentials());
  const status = await Promise.any(clientUrls.map(async (url) => api.status(url))).catch(() => undefined);
  return status?.isWalDeleted === true ? status : undefined;
}

async function requireGone(setup: Setup, voters: readonly ListedMember[], gone: readonly string[]): Promise<void> {
  const obstacles = await obstaclesOf(setup, voters, gone);
  if (obstacles.length > 0) throw new Refusal(obstacles.join('; '));
}
