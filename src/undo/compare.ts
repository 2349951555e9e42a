/** Compares the scope's earlier state with the cluster, key by key. Both are streamed, and only the differences are kept. */
import { compareBytes, copyBytes, equalBytes } from '../base/bytes.ts';
import type { KeyValue } from '../gen/mvccpb.ts';
import { merged, NOW, versionIfHeld, type Cluster, type History } from './history.ts';
import { isOpaque, isTerminating, objectInfo, skipReason, type SkipReason } from './objects.ts';
import { versionBeforeDeletion } from './rewind.ts';
import { scanScope, type Scope } from './scope.ts';
import type { Differences, Problem, Step } from './step.ts';

export interface UndoRequest {
  readonly cluster: Cluster;
  /** Holds the earlier state: the cluster itself, or its backup. */
  readonly history: History;
  readonly scope: Scope;
  readonly revision: number;
  /** A key that was written after this revision of the cluster is neither reverted nor removed. */
  readonly plannedAt: number;
  readonly revertModified: boolean;
  readonly removeNewer: boolean;
  /** The limit of the plan's memory. */
  readonly planBytesMax: number;
}

/** The memory of a step or a problem, beside its key and value. */
const ENTRY_BYTES = 1000;
export const CHANGED_MEANWHILE = 'changed after the plan was made';
const OTHER_STORAGE = 'was created again, and replacing it could delete the new volume: delete it with kubectl first';

/** undefined: the key needs nothing. */
type Decision = Step | Problem | SkipReason | undefined;

export async function compareStates(request: UndoRequest): Promise<Differences> {
  const { cluster, history, scope, revision } = request;
  const steps: Step[] = [];
  const problems: Problem[] = [];
  const skipped = new Map<SkipReason, number>();
  let bytes = 0;
  let isEmpty = true;
  const states = [scanScope(history, scope, revision), scanScope(cluster, scope, NOW)] as const;
  for await (const [earlier, live] of merged(...states, (a, b) => compareBytes(a.key, b.key))) {
    isEmpty &&= earlier === undefined;
    const decision = await (earlier === undefined
      ? decideNewer(request, live as KeyValue)
      : decide(request, earlier, live));
    if (decision === undefined) continue;
    if (typeof decision === 'string') {
      skipped.set(decision, (skipped.get(decision) ?? 0) + 1);
      continue;
    }
    if ('action' in decision) steps.push(decision);
    else problems.push(decision);
    bytes += ENTRY_BYTES + decision.key.length + ('action' in decision ? (decision.value?.length ?? 0) : 0);
    if (bytes > request.planBytesMax) {
      const limit = `${request.planBytesMax / 2 ** 20} MiB`;
      throw new Error(
        `the plan exceeds ${limit}, and nothing was changed: undo one namespace or a longer prefix at a time`,
      );
    }
  }
  // Removing a namespace's keys would bypass its finalizers, and leave its Pods behind.
  if (isEmpty && (!request.removeNewer || scope.namespace !== undefined)) {
    throw new Error(
      `no such keys existed at revision ${revision}: check the name, or choose a revision before the deletion`,
    );
  }
  return { steps, problems, skipped };
}

async function decideNewer(request: UndoRequest, live: KeyValue): Promise<Decision> {
  const reason = await skipReason(request.cluster, NOW, request.scope, live);
  return reason ?? (request.removeNewer ? stepFor(request, undefined, live) : 'newer');
}

async function decide(request: UndoRequest, earlier: KeyValue, live: KeyValue | undefined): Promise<Decision> {
  const { history, scope, revision } = request;
  if (live !== undefined && equalBytes(live.value, earlier.value)) {
    return live.createRevision === earlier.createRevision ? undefined : 'restored';
  }
  const reason = await skipReason(history, revision, scope, earlier);
  if (reason !== undefined) return reason;
  if (live !== undefined && live.lease !== 0n) return 'lease';
  if (live !== undefined && !request.revertModified) return judgeExisting(request, earlier, live);
  const wanted = await wantedVersion(request, earlier);
  if (wanted === undefined) {
    return problem(earlier, `was already being deleted at revision ${revision}: choose an earlier revision`);
  }
  if (live !== undefined && equalBytes(live.value, wanted.value)) return 'restored';
  if (live !== undefined && isOtherStorage(scope, earlier, live)) return problem(live, OTHER_STORAGE);
  return stepFor(request, wanted, live);
}

function wantedVersion({ history, scope }: UndoRequest, earlier: KeyValue): Promise<KeyValue | undefined> {
  if (objectInfo(scope, earlier) === undefined) return Promise.resolve(earlier);
  return versionBeforeDeletion(earlier, (revision) => versionIfHeld(history, earlier.key, revision));
}

/** For a key that has another value now and stays as it is: is that the same object, or has the earlier one been lost? */
async function judgeExisting({ cluster, scope }: UndoRequest, earlier: KeyValue, live: KeyValue): Promise<Decision> {
  const object = objectInfo(scope, live);
  if (object !== undefined && isTerminating(live.value)) {
    return problem(live, 'is still being deleted: repeat the undo once it is gone');
  }
  if (live.createRevision === earlier.createRevision) {
    const mayBeTerminating = object?.resource === 'namespaces' && isOpaque(live.value);
    return mayBeTerminating
      ? problem(live, 'is encrypted and has changed: check that it is not terminating')
      : 'modified';
  }
  // An earlier run may have recreated the key, and a controller may have updated it since.
  const first = live.version === 1 ? live : await versionIfHeld(cluster, live.key, live.createRevision);
  if (first !== undefined && equalBytes(first.value, earlier.value)) return 'restored';
  if (isSameObject(scope, earlier, live)) return 'modified';
  if (object?.resource === 'configmaps' && object.name === 'kube-root-ca.crt') return 'managed';
  if (isOtherStorage(scope, earlier, live)) return problem(live, OTHER_STORAGE);
  return problem(live, 'was created again with another value: --revert-modified replaces it');
}

function isSameObject(scope: Scope, earlier: KeyValue, live: KeyValue): boolean {
  const uid = objectInfo(scope, live)?.metadata?.uid ?? '';
  return (
    live.createRevision === earlier.createRevision || (uid !== '' && uid === objectInfo(scope, earlier)?.metadata?.uid)
  );
}

/** Kubernetes reclaims a volume whose claim has another UID than the volume records. */
function isOtherStorage(scope: Scope, earlier: KeyValue, live: KeyValue): boolean {
  const { resource = '' } = objectInfo(scope, live) ?? {};
  return ['persistentvolumeclaims', 'persistentvolumes'].includes(resource) && !isSameObject(scope, earlier, live);
}

function stepFor(
  { scope, plannedAt }: UndoRequest,
  wanted: KeyValue | undefined,
  live: KeyValue | undefined,
): Decision {
  if (live !== undefined && live.modRevision > plannedAt) return problem(live, CHANGED_MEANWHILE);
  const kv = (wanted ?? live) as KeyValue;
  return {
    action: wanted === undefined ? 'remove' : live === undefined ? 'recreate' : 'revert',
    // Copies, because a view would keep its whole page in memory.
    key: copyBytes(kv.key),
    value: wanted && copyBytes(wanted.value),
    guard: live?.modRevision ?? 0,
    createRevision: kv.createRevision,
    object: objectInfo(scope, kv),
  };
}

function problem({ key }: KeyValue, reason: string): Problem {
  return { key: copyBytes(key), reason };
}
