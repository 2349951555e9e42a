/**
 * Copies a prefix into an empty one, in three passes: check, write, verify. Memory holds a page of each side, and the leases.
 *
 * - Every refusal that the two states show comes before the first write.
 * - Only absent keys are written, and only the marker is removed.
 * - The marker exists from the first write until the copy is verified. Each txn is fenced by it.
 * - A repeated copy continues if every key that it finds equals the source's.
 */
import { copyBytes, equalBytes } from '#core/base/bytes.ts';
import { keyText } from '#core/base/key-text.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { KeyValue } from '#core/gen/mvccpb.ts';
import { encodingOf } from '#core/kubernetes/encoding.ts';
import { applyPlan, TXN_BYTES_MAX, TXN_STEPS_MAX } from '../undo/apply.ts';
import { CHANGED_MEANWHILE } from '../undo/compare.ts';
import { ifKept, keyAt, NOW, withPrefix, type Write } from '../undo/history.ts';
import { LeaseCopies } from './leases.ts';
import { markedRevision, markerKey, markerValue } from './marker.ts';
import { pairsAt } from './pairs.ts';
import type { CopyRequest, CopyResult, Destination } from './request.ts';
import { checkUnchanged, differenceText, isExpired, Mismatch, verifyCopy } from './verify.ts';

/** The providers of kube-apiserver that do not authenticate the key together with the value. */
const UNBOUND_PROVIDERS: ReadonlySet<string> = new Set(['aescbc', 'secretbox']);

interface Run extends CopyRequest {
  readonly revision: number;
  /** A move reads a running source at NOW, so that a compaction cannot end it. Any newer key fails it instead. */
  readonly readAt: number;
  readonly leases: LeaseCopies;
}

export async function copyPrefix(request: CopyRequest): Promise<CopyResult> {
  const { source, destination, destinationPrefix, mode } = request;
  let marker = await keyAt(destination, markerKey(destinationPrefix), NOW);
  let isMarked = marker !== undefined;
  try {
    const revision = await revisionToCopy(request, marker);
    const readAt = mode === 'move' && source.isLive ? NOW : revision;
    const run = { ...request, revision, readAt, leases: new LeaseCopies(request) };
    await checkEnds(run, isMarked);
    await checkKeys(run);
    isMarked = true;
    marker = await mark(run, marker);
    await writeKeys(run, marker);
    const result = await verifyCopy(run, {
      revision,
      readAt: mode === 'move' && !source.isLive ? await source.currentRevision() : readAt,
      isCounterpart: (original, copy) => run.leases.adopt(original, copy),
    });
    await write(destination, [{ key: marker.key, value: undefined, guard: marker.modRevision }]);
    return result;
  } catch (error) {
    throw new Error(`${messageOf(error)}. ${isMarked ? adviceOn(request, error) : 'Nothing was written'}`, {
      cause: error,
    });
  }
}

/** Compares the newest states, as after `restore --prefix`. Leases need not have the same IDs. */
export async function compareCopy(request: CopyRequest): Promise<CopyResult> {
  const { source, destination, destinationPrefix } = request;
  if ((await keyAt(destination, markerKey(destinationPrefix), NOW)) !== undefined)
    throw new Error(`${keyText(destinationPrefix)} holds an incomplete copy: repeat the command that began it`);
  const revision = request.revision ?? (await source.currentRevision());
  const readAt = request.revision === undefined && source.isLive ? NOW : revision;
  await checkSource(request, readAt);
  const isCounterpart = (original: bigint, copy: bigint): boolean => (original === 0n) === (copy === 0n);
  return verifyCopy(request, { revision, readAt, isCounterpart });
}

/** A repeated clone continues with the state that it began with, while the source still has that. */
async function revisionToCopy({ source, prefix, mode, revision }: CopyRequest, marker?: KeyValue): Promise<number> {
  if (revision !== undefined) return revision;
  const current = await source.currentRevision();
  const begun = mode === 'clone' && marker !== undefined ? markedRevision(marker) : undefined;
  if (begun === undefined || begun > current) return current;
  return (await ifKept(source.read(withPrefix(prefix), begun, 1))) === undefined ? current : begun;
}

async function checkSource({ source, prefix }: CopyRequest, readAt: number): Promise<void> {
  if ((await source.read(withPrefix(prefix), readAt, 1)).length === 0)
    throw new Error(`the source has no keys under ${keyText(prefix)}: check --prefix`);
  if ((await keyAt(source, markerKey(prefix), readAt)) !== undefined)
    throw new Error(`the source's ${keyText(prefix)} is itself an incomplete copy`);
}

async function checkEnds(run: Run, isMarked: boolean): Promise<void> {
  const { destination, destinationPrefix, mode, revision, readAt } = run;
  const [present] = isMarked ? [] : await destination.read(withPrefix(destinationPrefix), NOW, 1);
  if (present !== undefined)
    throw new Error(
      `the destination is not empty, because it has ${keyText(present.key)}: choose another prefix or cluster`,
    );
  await checkSource(run, readAt);
  const reached = await destination.currentRevision();
  if (mode === 'clone' || reached >= revision) return;
  throw new Error(
    `the destination is at revision ${reached}, below the source's ${revision}, so a watcher that resumes there would ` +
      'silently get nothing: create a new store with `quorate restore --prefix`, or use --clone and restart every client',
  );
}

async function checkKeys(run: Run): Promise<void> {
  const { prefix, destinationPrefix, leases, revision, readAt } = run;
  const isRenamed = !equalBytes(prefix, destinationPrefix);
  for await (const pair of pairsAt(run, readAt)) {
    const { original, copy } = pair;
    if (original === undefined) {
      if (await isExpired(run, pair)) continue;
      throw new Mismatch(differenceText(pair));
    }
    checkUnchanged(original, revision);
    if (isRenamed) checkRenamable(original);
    await leases.check(original.lease, readAt);
    if (copy !== undefined && !(equalBytes(original.value, copy.value) && leases.adopt(original.lease, copy.lease)))
      throw new Mismatch(differenceText(pair));
  }
}

function checkRenamable({ key, value }: KeyValue): void {
  const encoding = encodingOf(value);
  if (encoding.type !== 'encrypted' || UNBOUND_PROVIDERS.has(encoding.provider)) return;
  throw new Error(
    `${keyText(key)} is encrypted with ${encoding.provider}, which binds the value to its key, so no API server could ` +
      'read it under another prefix: keep the prefix, and copy to another cluster',
  );
}

async function mark({ destination, destinationPrefix, revision }: Run, found: KeyValue | undefined): Promise<KeyValue> {
  const key = markerKey(destinationPrefix);
  await write(destination, [{ key, value: markerValue(revision), guard: found?.modRevision ?? 0 }]);
  const marker = await keyAt(destination, key, NOW);
  if (marker === undefined) throw new Mismatch(`another client has deleted ${keyText(key)}`);
  return marker;
}

async function writeKeys(run: Run, marker: KeyValue): Promise<void> {
  const { destination, leases, revision, readAt } = run;
  const fenced: Pick<Destination, 'read' | 'commit'> = {
    read: (...request) => destination.read(...request),
    commit: (writes) => destination.commit(writes, { key: marker.key, guard: marker.modRevision }),
  };
  let batch: Write[] = [];
  let bytes = 0;
  for await (const { key, original, copy } of pairsAt(run, readAt)) {
    if (original === undefined || copy !== undefined) continue;
    checkUnchanged(original, revision);
    const lease = await leases.counterpart(original.lease);
    if (lease === undefined) continue;
    const size = 2 * key.length + original.value.length;
    // The fence takes one of the txn's comparisons.
    if (batch.length === TXN_STEPS_MAX - 1 || bytes + size > TXN_BYTES_MAX) {
      await write(fenced, batch);
      [batch, bytes] = [[], 0];
    }
    batch.push({ key, value: copyBytes(original.value), lease, guard: 0 });
    bytes += size;
  }
  await write(fenced, batch);
}

async function write(destination: Pick<Destination, 'read' | 'commit'>, writes: readonly Write[]): Promise<void> {
  const { error, problems } = await applyPlan(destination, [writes]);
  const [problem] = problems;
  if (error !== undefined) throw error;
  if (problem === undefined) return;
  const key = keyText(problem.key);
  if (problem.reason !== CHANGED_MEANWHILE) throw new Error(`${key} ${problem.reason}`);
  throw new Mismatch(`${key} was not written, because another client has changed the destination`);
}

function adviceOn({ destinationPrefix }: CopyRequest, error: unknown): string {
  const prefix = keyText(destinationPrefix);
  const next =
    error instanceof Mismatch
      ? `run \`etcdctl del --prefix ${shellWord(prefix)}\` against the destination, and copy again`
      : 'repeat the command to continue';
  return `The destination's ${prefix} holds an incomplete copy: ${next}`;
}
