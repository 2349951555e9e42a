/** The apply loop and the watch hub under a flood, with a client that takes a fixed number of bytes per iteration. */
import { expect, it } from 'vitest';
import { encodeProposal, received } from '#core/apply/proposal.ts';
import { EntryType } from '#core/gen/raftpb.ts';
import { decodeWatchRequest, encodePutRequest, encodeWatchRequest } from '#core/gen/rpc.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { ApplyLoop } from '#server/state/apply-loop.ts';
import { WatchSource } from '#server/state/watch-source.ts';
import { DEFAULT_WATCH_HUB_OPTIONS, WatchHub } from '#core/watch/watch-hub.ts';
import { StoreRig } from '../../../model/mvcc-rig.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const WRITES = 2000;
const APPLY_MS = 0.125;
const key = Uint8Array.of(1);

function flood(bytesPerIteration: number, shortensSlices: boolean): { iterations: number; slowWatchers: number } {
  const { store } = StoreRig.inMemory();
  const headers = { clusterId: 1n, memberId: 1n, raftTerm: 1, leaderId: 1n };
  const hub = new WatchHub(new WatchSource(store, undefined), headers, DEFAULT_WATCH_HUB_OPTIONS, () => {});
  const sink = {
    backlogBytes: 0,
    send: ({ length }: Uint8Array): void => void (sink.backlogBytes += length),
    sendSegments: () => expect.unreachable(),
  };
  hub.openStream(sink).request(decodeWatchRequest(encodeWatchRequest({ createRequest: { key, prevKv: true } })));
  const due: (() => void)[] = [];
  const clock = Object.assign(new ManualClock(), { soon: (run: () => void) => void due.push(run) });
  const loop = new ApplyLoop({ clock, proposals: new Proposals(7000) }, 0, 0);
  loop.start({
    apply: () => {
      const txn = store.begin();
      txn.put(key, new Uint8Array(5000), 0n);
      hub.notify(txn.revision, txn.end());
      clock.nowMs += APPLY_MS;
      return { response: undefined, error: undefined, raisesNoSpace: false };
    },
    isWatchStarving: (nowMs) => shortensSlices && hub.backlogged.isStarving(nowMs),
    applyConfChange: () => expect.unreachable(),
    raiseNoSpace: () => expect.unreachable(),
    isBlocked: () => false,
    onTermBegun: () => {},
    onApplied: () => {},
    applySeconds: () => {},
  });
  const data = encodeProposal(received('put', encodePutRequest({ key })), { ID: 1n, username: '', authRevision: 0 });
  loop.push(Array.from({ length: WRITES }, (_, at) => ({ index: at + 1, term: 1, type: EntryType.EntryNormal, data })));
  let iterations = 1;
  for (; due.length > 0; iterations++) {
    sink.backlogBytes = Math.max(sink.backlogBytes - bytesPerIteration, 0);
    due.shift()?.();
  }
  expect(loop.appliedIndex).toBe(WRITES);
  return { iterations, slowWatchers: hub.stats.slowWatchers };
}

it('shortened apply slices keep a watcher with a 64 kB window synced, unlike full slices', () => {
  expect(flood(65_535, true).slowWatchers).toBe(0);
  expect(flood(65_535, false).slowWatchers).toBe(1);
});

it('apply slices are not shortened for a client that reads slowly', () => {
  expect(flood(2000, true)).toEqual(flood(2000, false));
});
