/**
 * `recover`: starts a cluster of one member from the newest surviving state, under a new identity and a raised revision.
 *
 * The new data directory is built beside the old one. Until the old one is set aside, a second run decides everything
 * anew, because the old cluster may have served in between.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { messageOf } from '#core/base/thrown.ts';
import { asidePath, hasData, rename, treeBytes } from './files.ts';
import { clientUrlOf, peerUrlOf } from './machine.ts';
import { requireNoQuorum } from './own-member.ts';
import { acceptsConnections, checkDiskSpace, checkPorts } from './preflight.ts';
import { readRecord, writeRecord, type RecoverRecord } from './record.ts';
import { BACKUP, chooseCandidate, recoveryObstacles, type Candidate, type Survey } from './recovery-plan.ts';
import type { Setup } from './setup.ts';
import { Refusal, runSteps, type Step } from './steps.ts';
import { labelOf, type ListedMember } from './view.ts';

export interface NewIdentity {
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly token: string;
}

export interface Restored {
  /** Before it was raised. */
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
}

export interface RecoveryRequest {
  readonly survivors: Survivors;
  /** The source to use, in place of the newest. */
  readonly from: string | undefined;
  readonly gone: readonly string[];
  /** Of the old cluster. */
  readonly endpoints: readonly string[];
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
}

const CHOOSE = 'cannot tell which state is the newest: choose one with --from';

/** Changes nothing, but stops this machine's member while it reads the directory. */
export function planRecovery(setup: Setup, request: RecoveryRequest): Promise<RecoveryPlan> {
  return whileStopped(setup, request, async (listed) => {
    const chosen = await choose(request);
    if (chosen === undefined) return { chosen, obstacles: [CHOOSE] };
    const { revision, voters } = await request.survivors.rehearse(chosen);
    return {
      chosen: { ...chosen, revision },
      obstacles: await obstaclesOf(setup, [...voters, ...listed], request.gone),
    };
  });
}

export async function recover(setup: Setup, request: RecoveryRequest): Promise<Recovered> {
  const unfinished = await unfinishedRecovery(setup);
  if (unfinished !== undefined) {
    if (!hasData(setup.dataDir)) await requireGone(setup, unfinished.voters, request.gone);
    await runSteps(setup.context, `Completing the recovery from ${unfinished.source}.`, [
      startStep(setup, () => unfinished),
    ]);
  }
  const { source, revision, voters } =
    unfinished ?? (await whileStopped(setup, request, (listed) => recoverAnew(setup, request, listed)));
  return { source, revision, gone: othersOf(setup, voters).map(labelOf) };
}

/** The record of a run that was interrupted after it had set the old data aside. */
async function unfinishedRecovery({ context, machine, dataDir, stagedDir }: Setup): Promise<RecoverRecord | undefined> {
  const record = readRecord(context.host.layout);
  if (record?.operation !== 'recover' || record.isDone === true) return undefined;
  if (record.asideDir !== undefined && !existsSync(record.asideDir)) return undefined;
  if (!hasData(dataDir)) return existsSync(stagedDir) ? record : undefined;
  // If others have joined since, that recovery has succeeded, and this is a new one.
  const view = await context
    .connect()
    .observe([clientUrlOf(machine)])
    .catch(() => undefined);
  return view !== undefined && view.members.length > 1 ? undefined : record;
}

function startStep(setup: Setup, record: () => RecoverRecord): Step {
  const { context, machine, dataDir, stagedDir } = setup;
  const run = async (): Promise<void> => {
    if (!hasData(dataDir)) rename(stagedDir, dataDir);
    context.host.start();
    try {
      if (context.host.isManaged) await setup.awaitServing();
    } finally {
      // Also after a failure, so that the next run may choose another state.
      writeRecord(context.host.layout, { ...record(), isDone: true, endpoints: [clientUrlOf(machine)] });
    }
  };
  return { name: 'Start the member', run };
}

async function recoverAnew(
  setup: Setup,
  request: RecoveryRequest,
  listed: readonly ListedMember[],
): Promise<RecoverRecord> {
  const { context, machine, dataDir, stagedDir } = setup;
  await requireGone(setup, listed, request.gone);
  await checkPorts(context, machine);
  const chosen = await choose(request);
  if (chosen === undefined) throw new Refusal(CHOOSE);
  checkDiskSpace(dataDir, chosen.source === BACKUP ? 0 : treeBytes(chosen.source));
  const identity = { dataDir: stagedDir, name: machine.name, peerUrl: peerUrlOf(machine), token: randomUUID() };
  let record: RecoverRecord = { operation: 'recover', source: chosen.source, revision: 0, voters: [] };
  const restore = async (): Promise<void> => {
    // A second run would otherwise take the new directory for that of an earlier, interrupted recovery.
    const earlier = readRecord(context.host.layout);
    if (earlier?.operation === 'recover') writeRecord(context.host.layout, { ...earlier, isDone: true });
    const { revision, voters } = await setup.stage(() => request.survivors.restore(chosen, identity));
    if (request.from === undefined && revision < (chosen.revision ?? 0))
      throw new Refusal(`${chosen.source} restores only revision ${revision}: choose a state with --from`);
    record = { ...record, revision, voters: [...voters, ...listed] };
    await requireGone(setup, record.voters, request.gone);
  };
  const replaceData = async (): Promise<void> => {
    setup.writeConfiguration([]);
    record = { ...record, asideDir: hasData(dataDir) ? asidePath(dataDir) : undefined };
    writeRecord(context.host.layout, record);
    await setup.setDataAside(record.asideDir);
  };
  // The backup may be down for the same cause as the cluster, which must not prevent the recovery.
  const warnOnly = (step: Step): Step => ({
    name: step.name,
    run: () =>
      Promise.resolve()
        .then(() => step.run())
        .catch((error: unknown) => context.report.warn(messageOf(error))),
  });
  await runSteps(context, `Recovering from ${chosen.source} as a new cluster with the member ${machine.name}.`, [
    ...setup.backupSteps().map(warnOnly),
    { name: 'Restore into a new directory', run: restore },
    setup.certificatesStep(),
    { name: 'Write the configuration, and set the old data aside', run: replaceData },
    startStep(setup, () => record),
  ]);
  return record;
}

async function choose(request: RecoveryRequest): Promise<Candidate | undefined> {
  const survey = await request.survivors.survey();
  request.onSurvey(survey);
  return chooseCandidate(survey, request.from);
}

/**
 * Refuses while the old cluster has a quorum. Otherwise stops this machine's member for `body`, which gets the voters
 * that a running member lists, and leaves it running afterwards if it ran before.
 */
async function whileStopped<T>(
  setup: Setup,
  { endpoints }: RecoveryRequest,
  body: (listed: readonly ListedMember[]) => Promise<T>,
): Promise<T> {
  const { context, installed, dataDir } = setup;
  const api = context.connect(await setup.temporaryCredentials());
  const views = await Promise.all(endpoints.map((url) => api.observe([url]).catch(() => undefined)));
  const serving = views.find((view) => view?.hasQuorum);
  if (serving !== undefined)
    throw new Refusal(
      `cluster ${serving.clusterId} serves with a quorum: use \`quorate join\`, with --replace for a lost member`,
    );
  const view = views.find((each) => each !== undefined);
  const wasRunning =
    installed !== undefined &&
    (await requireNoQuorum(context, installed, 'check `quorate members` and `quorate certs`'));
  if (wasRunning) context.report.say("Stopping this machine's member, which has no quorum, to read its directory.");
  if (wasRunning) await context.host.stop(dataDir);
  try {
    return await body(view?.members.filter(({ isLearner }) => !isLearner) ?? []);
  } finally {
    if (wasRunning && hasData(dataDir)) context.host.start();
  }
}

/** Lists each voter once, and leaves out this machine's own. */
function othersOf({ machine, installed }: Setup, voters: readonly ListedMember[]): ListedMember[] {
  const own = [peerUrlOf(machine), installed?.peerUrl];
  return [...new Map(voters.map((voter) => [voter.id, voter])).values()]
    .filter(({ peerUrls }) => !peerUrls.some((url) => own.includes(url)))
    .sort((a, b) => a.name.localeCompare(b.name));
}

async function obstaclesOf(setup: Setup, voters: readonly ListedMember[], gone: readonly string[]): Promise<string[]> {
  const others = othersOf(setup, voters).map(async (voter) => {
    const open = await Promise.all([...voter.peerUrls, ...voter.clientUrls].map(acceptsConnections));
    return { ...voter, responds: open.includes(true) };
  });
  return recoveryObstacles(await Promise.all(others), gone);
}

async function requireGone(setup: Setup, voters: readonly ListedMember[], gone: readonly string[]): Promise<void> {
  const obstacles = await obstaclesOf(setup, voters, gone);
  if (obstacles.length > 0) throw new Refusal(obstacles.join('; '));
}
