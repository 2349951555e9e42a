/** Decides what each key needs. The keys are streamed, and only the differences are kept. */
import { copyBytes, equalBytes } from '#core/base/bytes.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { NOW, versionIfHeld } from './history.ts';
import {
  isLeaseObject,
  isOpaque,
  isSameObject,
  isStorage,
  isTerminating,
  objectInfo,
  routineReason,
  skipReason,
  type SkipReason,
} from './objects.ts';
import { hasReplacedClaim, holdsKeptClaim, losesNamespace, releasesStorage } from './newer-objects.ts';
import { applyExclusions, checkPlanSize, ENTRY_BYTES, type UndoRequest } from './request.ts';
import { versionBeforeDeletion } from './rewind.ts';
import { underRoot, type Scope } from './scope.ts';
import { countSkip, type Findings, type Pair, type Problem, type Step } from './step.ts';

export const HISTORY_TOO_SHORT =
  'was already being deleted where this history begins: choose an earlier revision, or an older history with --from';
const HELD =
  'is still being deleted, and only a finalizer holds it: --revert-modified takes the deletion back, ' +
  'but not what its controller has already torn down';
export const CHANGED_MEANWHILE = 'changed after the plan was made';
const OTHER_STORAGE =
  'was created again, and replacing it could delete the new volume: scale its workload to 0, ' +
  'delete it with kubectl, and repeat this command';
const NEWER_CLAIM =
  'is newer, but stays, because its removal could delete its storage: delete it with kubectl, or name it in --exclude';
const REPLACED_CLAIM =
  'is not reverted, because its claim was created again, and Kubernetes would delete the storage: name it in --exclude';

/** undefined: the key needs nothing. */
type Decision = Step | Problem | SkipReason | undefined;

export async function compareStates(
  request: UndoRequest,
  pairs: AsyncIterable<Pair>,
  findings: Findings,
): Promise<Step[]> {
  const { scope, roots } = request;
  const steps: Step[] = [];
  /** The number of keys to restore under each of the other roots. */
  const elsewhere = new Map<Uint8Array, number>();
  let bytes = 0;
  for await (const pair of pairs) {
    const { earlier, live, revision } = pair;
    const kv = (earlier ?? live) as KeyValue;
    const isOmitted = applyExclusions(request, kv.key, findings);
    if (earlier?.createRevision === live?.createRevision && isUnchanged(pair)) continue;
    roots.learn(kv);
    const root = roots.of(kv.key) ?? scope.root;
    let decision: Decision;
    if (isOmitted) decision = 'excluded';
    else if (equalBytes(root, scope.root))
      decision = await (earlier ? decide(request, revision, earlier, live) : decideNewer(request, kv));
    else if (isWanted(request, pair) && !routineReason(root, kv)) elsewhere.set(root, (elsewhere.get(root) ?? 0) + 1);
    if (typeof decision === 'string') countSkip(findings, decision);
    if (typeof decision !== 'object') continue;
    if ('action' in decision) steps.push(decision);
    else findings.problems.push(decision);
    bytes += ENTRY_BYTES + decision.key.length + ('action' in decision ? (decision.value?.length ?? 0) : 0);
    checkPlanSize(request, bytes);
  }
  const { selector } = findings;
  for (const [root, keys] of elsewhere)
    findings.related.push({ ...underRoot(scope, root), selector, reason: 'otherPrefix', keys });
  return steps;
}

function isUnchanged({ earlier, live }: Pair): boolean {
  return earlier !== undefined && live !== undefined && equalBytes(earlier.value, live.value);
}

/** Whether the options ask for this kind of difference to be undone. */
function isWanted({ removeNewer, revertModified }: UndoRequest, pair: Pair): boolean {
  if (pair.earlier === undefined) return removeNewer;
  return pair.live === undefined || (revertModified && !isUnchanged(pair));
}

async function decideNewer(request: UndoRequest, live: KeyValue): Promise<Decision> {
  const reason = await skipReason(request.cluster, NOW, request.scope, live);
  if (reason !== undefined || !request.removeNewer) return reason ?? 'newer';
  if (isLeaseObject(request.scope, live.key) && !(await losesNamespace(request, live))) return 'liveLease';
  if (await releasesStorage(request, live)) return problem(live, NEWER_CLAIM);
  return (await holdsKeptClaim(request, live)) ? 'boundVolume' : stepFor(request, undefined, live);
}

async function decide(
  request: UndoRequest,
  revision: number,
  earlier: KeyValue,
  live: KeyValue | undefined,
): Promise<Decision> {
  const { history, scope } = request;
  if (live !== undefined && equalBytes(live.value, earlier.value)) return 'restored';
  const reason = await skipReason(history, revision, scope, earlier);
  if (reason !== undefined) return reason;
  if (live !== undefined && live.lease !== 0n) return 'lease';
  if (live !== undefined && isLeaseObject(scope, live.key)) return 'liveLease';
  if (live !== undefined && !request.revertModified) return judgeExisting(request, earlier, live);
  const takesDeletionBack = !request.isRewind && objectInfo(scope, earlier) !== undefined;
  const wanted = takesDeletionBack ? await versionBeforeDeletion(history, earlier) : earlier;
  if (takesDeletionBack && isTerminating(wanted.value)) return problem(earlier, HISTORY_TOO_SHORT);
  if (live !== undefined && equalBytes(live.value, wanted.value)) return 'restored';
  if (live !== undefined && isOtherStorage(scope, earlier, live)) return problem(live, OTHER_STORAGE);
  if (live !== undefined && (await hasReplacedClaim(request, wanted))) return problem(live, REPLACED_CLAIM);
  return stepFor(request, wanted, live);
}

/** For a key that has another value now and stays as it is: is that the same object, or has the earlier one been lost? */
async function judgeExisting({ cluster, scope }: UndoRequest, earlier: KeyValue, live: KeyValue): Promise<Decision> {
  const object = objectInfo(scope, live);
  if (object !== undefined && isTerminating(live.value)) {
    return problem(
      live,
      isSameObject(scope, earlier, live) ? HELD : 'is still being deleted: repeat the undo once it is gone',
    );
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

/** Kubernetes reclaims a volume whose claim has another UID than the volume records. */
function isOtherStorage(scope: Scope, earlier: KeyValue, live: KeyValue): boolean {
  return isStorage(objectInfo(scope, live)) && !isSameObject(scope, earlier, live);
}

function stepFor(
  { scope, plannedAt }: UndoRequest,
  wanted: KeyValue | undefined,
  live: KeyValue | undefined,
): Decision {
  if (live !== undefined && live.modRevision > plannedAt) return problem(live, CHANGED_MEANWHILE);
  const kv = (wanted ?? live) as KeyValue;
  const object = objectInfo(scope, kv);
  return {
    action: wanted === undefined ? 'remove' : live === undefined ? 'recreate' : 'revert',
    // Copies, because a view would keep its whole page in memory.
    key: copyBytes(kv.key),
    value: wanted && copyBytes(wanted.value),
    guard: live?.modRevision ?? 0,
    createRevision: kv.createRevision,
    object,
    replacesObject: object !== undefined && live !== undefined && !isSameObject(scope, kv, live),
  };
}

function problem({ key }: KeyValue, reason: string): Problem {
  return { key: copyBytes(key), reason };
}
