/** Who asks for what is being read already gets the same answer, unless something was written since. */
import { beforeEach, describe, expect, test } from 'vitest';
import { releaseShared } from '#core/base/shared-memory.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { decodeRangeRequest, encodeRangeRequest } from '#core/gen/rpc.ts';
import type { Caller } from '#server/callers/caller.ts';
import { SharedRanges, type OnBegun, type ReadRange } from '#server/api/shared-ranges.ts';

interface Read {
  readonly caller: Caller;
  readonly onBegun: OnBegun;
  readonly resolve: (range: ReadRange) => void;
  readonly reject: (error: Error) => void;
}

let store: { currentRev: number; totals: { ranges: number } };
let ranges: SharedRanges;
let reads: Read[];

beforeEach(() => {
  store = { currentRev: 5, totals: { ranges: 0 } };
  ranges = new SharedRanges(store as ConstructorParameters<typeof SharedRanges>[0]);
  reads = [];
});

function requestOf(init: Parameters<typeof encodeRangeRequest>[0]): ReturnType<typeof decodeRangeRequest> {
  return decodeRangeRequest(encodeRangeRequest(init));
}

const ALL = requestOf({ key: Buffer.from('a'), rangeEnd: Buffer.from('b') });

function client(): { cancelled: boolean } & Caller {
  return { token: undefined, commonName: undefined, cancelled: false };
}

function ask(request = ALL, caller: Caller = client()): Promise<ReadRange> {
  return ranges.read(
    caller,
    request,
    (all, onBegun) => new Promise((resolve, reject) => reads.push({ caller: all, onBegun, resolve, reject })),
  );
}

function answerOf(revision: number, segments: readonly Uint8Array[] = []): ReadRange {
  return { segments, count: 1, more: false, revision };
}

describe('ranges that several ask for', () => {
  test('are read once, as long as nothing is written', async () => {
    const early = ask();
    store.currentRev++;
    const beforeItBegins = ask(requestOf({ ...ALL, serializable: true }));
    reads[0]?.onBegun(store.currentRev);
    const meanwhile = ask();
    reads[0]?.resolve(answerOf(6));
    const answers = await Promise.all([early, beforeItBegins, meanwhile]);
    expect(answers.map(({ revision }) => revision)).toEqual([6, 6, 6]);
    expect([reads.length, store.totals.ranges]).toEqual([1, 2]);
  });

  test('are read anew after a write, and once the answer is there', async () => {
    const before = ask();
    reads[0]?.onBegun(store.currentRev);
    store.currentRev++;
    const after = ask();
    const withIt = ask();
    expect(reads.length).toBe(2);
    // The first one ends later, and takes nothing from those who wait for the second.
    reads[1]?.resolve(answerOf(6));
    expect([(await after).revision, (await withIt).revision]).toEqual([6, 6]);
    reads[0]?.resolve(answerOf(5));
    expect((await before).revision).toBe(5);
    void ask();
    expect(reads.length).toBe(3);
  });

  test.each([
    ['another limit', { ...ALL, limit: 2000 }],
    ['other keys', { ...ALL, rangeEnd: Buffer.from('c') }],
    ['a former revision, which may be compacted away meanwhile', { ...ALL, revision: 3 }],
  ])('are read for each where the other asks for %s', (_, other) => {
    void ask();
    void ask(requestOf(other));
    void ask(requestOf(other));
    expect(reads.length).toBe(other.revision > 0 ? 3 : 2);
  });

  test('are read on as long as one client is there, and anew for those who come after all have left', async () => {
    const [first, second] = [client(), client()];
    const answers = [ask(ALL, first), ask(ALL, second)];
    first.cancelled = true;
    expect(reads[0]?.caller.cancelled).toBe(false);
    second.cancelled = true;
    expect(reads[0]?.caller.cancelled).toBe(true);
    const next = ask();
    expect(reads.length).toBe(2);
    reads[0]?.reject(etcdError('Stopped'));
    await Promise.all(answers.map((answer) => expect(answer).rejects.toThrow('etcdserver: server stopped')));
    reads[1]?.resolve(answerOf(5));
    expect((await next).revision).toBe(5);
  });

  test('release a cancelled call at once, and free the result without it', async () => {
    const cancels: (() => void)[] = [];
    const staying = ask();
    const leaving = ask(ALL, { ...client(), onCancel: (callback) => void cancels.push(callback) });
    expect(cancels).toHaveLength(1);
    cancels[0]?.();
    await expect(leaving).rejects.toThrow('context canceled');
    const piece = new Uint8Array(100);
    reads[0]?.resolve(answerOf(5, [piece]));
    await staying;
    releaseShared(piece);
    expect(piece.length).toBe(0);
  });

  test('keep their memory until the last one has sent it', async () => {
    const piece = new Uint8Array(100);
    const answers = [ask(), ask(), ask()];
    reads[0]?.resolve(answerOf(5, [piece]));
    await Promise.all(answers);
    releaseShared(piece);
    releaseShared(piece);
    expect(piece.length).toBe(100);
    releaseShared(piece);
    expect(piece.length).toBe(0);
  });
});
