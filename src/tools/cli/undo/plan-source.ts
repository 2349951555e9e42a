/** Chooses the history and the Kubernetes prefix for an undo, checks that they fit the cluster, and plans from them. */
import { lastRestorePoint, type Generation } from '#adapters/backup/catalog.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { hasClusterTag } from '#adapters/backup/lineage.ts';
import { TargetError, type Target } from '#adapters/backup/target.ts';
import { isEtcdError } from '#core/base/etcd-error.ts';
import { keyText } from '#core/base/key-text.ts';
import { Roots } from '#core/kubernetes/roots.ts';
import { HISTORY_TOO_SHORT } from '../../undo/compare.ts';
import { findRoots, rootsWith } from '../../undo/find-roots.ts';
import { withPrefix, type History } from '../../undo/history.ts';
import { planUndo, type Plan } from '../../undo/plan.ts';
import { contradictingKey } from '../../undo/witnesses.ts';
import { text } from '../data/command-parts.ts';
import { currentGeneration, listGenerations, namedGeneration } from './generation.ts';
import type { LiveCluster } from './live-cluster.ts';
import { LIVE, snapshotPath, withBackup, withSnapshot, type CommandContext } from './sources.ts';
import { isSet, rootWord, type UndoOptions } from './undo-options.ts';
import { shellText } from './undo-text.ts';

const PLAN_BYTES_MAX = 512 * 1024 * 1024;

export interface UndoContext extends CommandContext {
  readonly cluster: LiveCluster;
  readonly options: UndoOptions;
}

interface PlanContext extends UndoContext {
  readonly target: Target;
  readonly plannedAt: number;
}

export interface SourcedPlan extends Plan {
  readonly source: string;
  readonly root: Uint8Array;
}

export async function planFromSource(context: PlanContext): Promise<SourcedPlan> {
  const path = snapshotPath(context.args);
  if (path !== undefined) return planFromSnapshot(context, path);
  return (await planFromLive(context)) ?? planFromBackup(context);
}

async function planFrom(
  context: PlanContext,
  history: History,
  revision: number,
  source: string,
): Promise<SourcedPlan> {
  const { args, cluster, options, plannedAt } = context;
  const { keys, deletion, excluded } = options;
  const roots = new Roots(options.root);
  await findRoots(history, revision, keys.prefix, roots);
  const chosenRoot = async (): Promise<Uint8Array> =>
    'etcd-prefix' in args ? options.root : chooseRoot(options, await rootsWith(history, revision, keys, roots));
  const request = {
    cluster,
    history,
    roots,
    revision,
    deletion,
    excluded,
    plannedAt,
    withDependents: isSet(args, 'with-dependents'),
    revertModified: options.isRewind || isSet(args, 'revert-modified'),
    removeNewer: options.isRewind || isSet(args, 'remove-newer'),
    isRewind: options.isRewind,
    planBytesMax: PLAN_BYTES_MAX,
  };
  for (let root = await chosenRoot(); ;) {
    const known = roots.all;
    const plan = await planUndo({ ...request, scope: { ...keys, root } });
    // Planning reads every selected key, and can come across a root that the sample has missed.
    const better = roots.all === known ? root : await chosenRoot();
    if (better === root) return { ...plan, source, root };
    root = better;
  }
}

/** The choice depends only on the earlier state, so that a repeated command does not move on to another cluster. */
function chooseRoot({ root, deletion, keys }: UndoOptions, candidates: readonly Uint8Array[]): Uint8Array {
  if (candidates.length <= 1) return candidates[0] ?? root;
  // A row of the list names any other prefix than the default.
  if (candidates.includes(root) || (deletion !== undefined && keys.namespaces.length === 0)) return root;
  const choices = candidates.map((each) => shellText([rootWord(each)])).join(' or ');
  throw new Error(`these keys existed under several Kubernetes prefixes, and undo writes under one: add ${choices}`);
}

/** Resolves to undefined if the backup has to be read instead. */
async function planFromLive(context: PlanContext): Promise<SourcedPlan | undefined> {
  const { args, cluster } = context;
  const { revision } = context.target;
  if (revision === undefined || 'generation' in args) return undefined;
  const current = await cluster.currentRevision();
  if (revision > current)
    throw new Error(`revision ${revision} is in the future: the cluster is at revision ${current}`);
  try {
    const plan = await planFrom(context, cluster, revision, LIVE);
    return 'from' in args && plan.problems.some(({ reason }) => reason === HISTORY_TOO_SHORT) ? undefined : plan;
  } catch (error) {
    if (!isEtcdError(error, 'Compacted')) throw error;
    if ('from' in args) return undefined;
    throw new Error(
      `the state to restore, at or before revision ${revision}, has been compacted: ` +
        'read it from the backup with --from URL, or from a snapshot with --from FILE',
      { cause: error },
    );
  }
}

function planFromSnapshot(context: PlanContext, path: string): Promise<SourcedPlan> {
  return withSnapshot(path, async (snapshot, source) => {
    const { first, last } = snapshot.span;
    const { revision = last } = context.target;
    const { deletion } = context.options;
    const holds = `${source} holds revisions ${first} to ${last}`;
    if (!snapshot.isAtHand(revision) || (deletion !== undefined && deletion.last > last))
      throw new Error(`${holds}: without --to-revision and --deletion, undo restores its last state`);
    const evidence = await evidenceOfOtherCluster(context, snapshot, revision);
    if (evidence !== undefined) throw otherCluster(source, evidence, '');
    const plan = await planFrom(context, snapshot, revision, source).catch((error: unknown) => {
      if (!isEtcdError(error, 'Compacted')) throw error;
      throw new Error(`${holds}, and the deletion began earlier: use an older snapshot`, { cause: error });
    });
    if (deletion !== undefined || context.options.isRewind) return plan;
    const warning =
      `every key in scope that was deleted since revision ${revision} returns with the snapshot's value, ` +
      'also if it was deleted on purpose: --exclude omits keys';
    return { ...plan, warnings: [warning, ...plan.warnings] };
  });
}

function planFromBackup(context: PlanContext): Promise<SourcedPlan> {
  const { args, output, target } = context;
  return withBackup(
    context,
    (store) => chooseGeneration(context, store),
    async (backup, generation) => {
      try {
        const revision = target.revision ?? (await backup.revisionAt(target.timeMs ?? 0));
        const endMs = lastRestorePoint(generation)?.timeMs ?? 0;
        if ('generation' in args && (target.timeMs ?? 0) > endMs)
          output.error(
            `Warning: generation ${generation.text} ends before that time, at ${new Date(endMs).toISOString()}`,
          );
        const evidence = await evidenceOfOtherCluster(context, backup, revision);
        if (evidence !== undefined) throw otherGeneration(generation, evidence);
        return await planFrom(context, backup, revision, `backup generation ${generation.text}`);
      } catch (error) {
        if (!(error instanceof TargetError) && !isEtcdError(error, 'Compacted')) throw error;
        const message =
          error instanceof TargetError
            ? error.message.replace('--at-revision', '--to-revision')
            : 'the backup does not hold the state to restore; quorate backups shows what it holds';
        throw new Error(`${message}. Only generation ${generation.text} was read; --generation chooses another`, {
          cause: error,
        });
      }
    },
  );
}

export async function chooseGeneration({ args, cluster }: UndoContext, store: ObjectStore): Promise<Generation> {
  if (!('generation' in args)) return currentGeneration(store, cluster);
  const generation = namedGeneration(await listGenerations(store), text(args, 'generation'));
  const clusterId = (await cluster.status()).header?.clusterId ?? 0n;
  if (hasClusterTag(generation, clusterId) || isSet(args, 'allow-other-cluster')) return generation;
  throw otherGeneration(generation, 'it has another cluster ID');
}

async function evidenceOfOtherCluster(
  { args, cluster, options }: UndoContext,
  history: History,
  revision: number,
): Promise<string | undefined> {
  if (isSet(args, 'allow-other-cluster')) return undefined;
  if (revision > (await cluster.currentRevision())) return `the cluster has not reached revision ${revision}`;
  const key = await contradictingKey(cluster, history, withPrefix(neededPrefix(options)), revision);
  return key && `they disagree about ${keyText(key)} at revision ${revision}`;
}

/** What the user must be allowed to read. */
export function neededPrefix({ keys, root }: UndoOptions): Uint8Array {
  return keys.namespaces.length > 0 ? root : keys.prefix;
}

function otherGeneration({ text: name }: Generation, evidence: string): Error {
  return otherCluster(`generation ${name}`, evidence, `--generation=${name} `);
}

function otherCluster(source: string, evidence: string, choice: string): Error {
  return new Error(
    `${source} is not this cluster's history: ${evidence}. To copy keys from it anyway, add ${choice}--allow-other-cluster`,
  );
}
