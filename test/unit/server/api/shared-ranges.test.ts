/** Identical concurrent range requests share one read, unless a write came between them. */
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

function readRange(request = ALL, caller: Caller = client()): Promise<ReadRange> {
  return ranges.read(
    caller,
    request,
    (all, onBegun) => new Promise((resolve, reject) => reads.push({ caller: all, onBegun, resolve, reject })),
  );
}

function rangeAt(revision: number, segments: readonly Uint8Array[] = []): ReadRange {
  return { segments, count: 1, more: false, revision };
}

describe('identical concurrent range requests', () => {
  test('share one read if nothing is written between them', async () => {
    const early = readRange();
    store.currentRev++;
    const beforeItBegins = readRange(requestOf({ ...ALL, serializable: true }));
    reads[0]?.onBegun(store.currentRev);
    const meanwhile = readRange();
    reads[0]?.resolve(rangeAt(6));
    const responses = await Promise.all([early, beforeItBegins, meanwhile]);
    expect(responses.map(({ revision }) => revision)).toEqual([6, 6, 6]);
    expect([reads.length, store.totals.ranges]).toEqual([1, 2]);
  });

  test('start a new read after a write, and after the shared read has completed', async () => {
    const before = readRange();
    reads[0]?.onBegun(store.currentRev);
    store.currentRev++;
    const after = readRange();
    const withIt = readRange();
    expect(reads.length).toBe(2);
    // The first read completes later, and does not affect the waiters of the second.
    reads[1]?.resolve(rangeAt(6));
    expect([(await after).revision, (await withIt).revision]).toEqual([6, 6]);
    reads[0]?.resolve(rangeAt(5));
    expect((await before).revision).toBe(5);
    void readRange();
    expect(reads.length).toBe(3);
  });

  test.each([
    ['another limit', { ...ALL, limit: 2000 }],
    ['another key range', { ...ALL, rangeEnd: Buffer.from('c') }],
    ['a past revision, which may be compacted meanwhile', { ...ALL, revision: 3 }],
  ])('do not share a read with a request for %s', (_, other) => {
    void readRange();
    void readRange(requestOf(other));
    void readRange(requestOf(other));
    expect(reads.length).toBe(other.revision > 0 ? 3 : 2);
  });

  test('keep the read running while one client remains, and start a new one after all have cancelled', async () => {
    const [first, second] = [client(), client()];
    const responses = [readRange(ALL, first), readRange(ALL, second)];
    first.cancelled = true;
    expect(reads[0]?.caller.cancelled).toBe(false);
    second.cancelled = true;
    expect(reads[0]?.caller.cancelled).toBe(true);
    const next = readRange();
    expect(reads.length).toBe(2);
    reads[0]?.reject(etcdError('Stopped'));
    await Promise.all(responses.map((response) => expect(response).rejects.toThrow('etcdserver: server stopped')));
    reads[1]?.resolve(rangeAt(5));
    expect((await next).revision).toBe(5);
  });

  test('reject a cancelled request at once, and free the shared response when the remaining client releases it', async () => {
    const cancels: (() => void)[] = [];
    const staying = readRange();
    const leaving = readRange(ALL, { ...client(), onCancel: (callback) => void cancels.push(callback) });
    expect(cancels).toHaveLength(1);
    cancels[0]?.();
    await expect(leaving).rejects.toThrow('context canceled');
    const segment = new Uint8Array(100);
    reads[0]?.resolve(rangeAt(5, [segment]));
    await staying;
    releaseShared(segment);
    expect(segment.length).toBe(0);
  });

  test('keep the shared response in memory until the last client has sent it', async () => {
    const segment = new Uint8Array(100);
    const responses = [readRange(), readRange(), readRange()];
    reads[0]?.resolve(rangeAt(5, [segment]));
    await Promise.all(responses);
    releaseShared(segment);
    releaseShared(segment);
    expect(segment.length).toBe(100);
    releaseShared(segment);
    expect(segment.length).toBe(0);
  });
});
