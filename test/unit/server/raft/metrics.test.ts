/** The counters and timings that server components provide for the metrics. */
import { describe, expect, it } from 'vitest';
import type { Command } from '#core/apply/command.ts';
import { etcdError } from '#core/base/etcd-error.ts';
import { MeasuredReads, type ReadKind } from '#server/api/measured-reads.ts';
import { Proposals } from '#server/raft/proposals.ts';
import { ReadIndexBatcher } from '#server/raft/read-index-batcher.ts';
import { RequestIds } from '#server/raft/request-ids.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { ClusterRig, ELECTION_MS } from '../support/node-rig.ts';

const ENCODED = new Uint8Array([1]);

describe('proposals', () => {
  it('report their outcome, and count as failed if they were not applied', async () => {
    const proposals = new Proposals(7000);
    const ended: unknown[] = [];
    proposals.onEnded = (...what) => ended.push(what);
    const put = { kind: 'put' } as Command;
    const outcomes = [1n, 2n, 3n].map((id) => proposals.add(id, put, Number(id) * 100, ENCODED));
    proposals.settle(1n, undefined, undefined);
    // An entry whose application returns an error still counts as applied.
    proposals.settle(2n, undefined, etcdError('NoSpace'), 250);
    proposals.expire(10_000);
    await Promise.allSettled(outcomes);
    expect(ended).toEqual([
      ['put', 100, true, undefined],
      ['put', 200, true, 250],
      ['put', 300, false, undefined],
    ]);
    expect(proposals.failures).toBe(1);
    const stopped = proposals.add(4n, put, 0, ENCODED);
    proposals.failAll(etcdError('Stopped'));
    await expect(stopped).rejects.toThrow('stopped');
    expect(proposals.failures).toBe(1);
  });
});

describe('ReadIndex requests', () => {
  it('are counted as slow on a timeout and again on a late response, and as failed on a leader change although the retry succeeds', async () => {
    const clock = new ManualClock();
    const contexts: Uint8Array[] = [];
    const batcher = new ReadIndexBatcher({
      clock,
      requestIds: new RequestIds(1n, 0),
      ask: (context) => contexts.push(context),
      whenApplied: (_index, done) => {
        done();
        return undefined;
      },
      timeoutMs: 7000,
    });
    const read = async (): Promise<string> => {
      const outcome = batcher.add().then(
        () => 'ok',
        (error: unknown) => String(error),
      );
      batcher.begin();
      return outcome;
    };
    const [first] = [read()];
    clock.advance(7000);
    batcher.tick(clock.nowMs);
    expect(await first).toContain('timed out');
    expect(batcher.totals).toEqual({ slow: 1, failed: 0 });
    // The response arrives after the read has timed out.
    batcher.answered(5, contexts[0] ?? new Uint8Array(0));
    expect(batcher.totals).toEqual({ slow: 2, failed: 0 });
    const second = read();
    batcher.leaderChanged();
    batcher.answered(5, contexts.at(-1) ?? new Uint8Array(0));
    expect(await second).toBe('ok');
    expect(batcher.totals).toEqual({ slow: 2, failed: 1 });
    const third = read();
    batcher.answered(6, contexts.at(-1) ?? new Uint8Array(0));
    expect(await third).toBe('ok');
    expect(batcher.totals).toEqual({ slow: 2, failed: 1 });
  });
});

describe('reads', () => {
  class Recorded {
    readonly clock = new ManualClock();
    readonly seen: [string, ReadKind, number, boolean][] = [];
    readonly reads = new MeasuredReads(this.clock, {
      request: (kind, seconds, isOk) => this.seen.push(['request', kind, seconds, isOk]),
      reading: (kind, seconds, isOk) => this.seen.push(['reading', kind, seconds, isOk]),
    });
  }

  it('are timed with and without the wait for the read index', async () => {
    const { clock, seen, reads } = new Recorded();
    const slow = (): string => {
      clock.advance(2000);
      return 'answer';
    };
    expect(reads.run('Range', undefined, slow)).toBe('answer');
    let ready = (): void => {};
    const recent = new Promise<void>((resolve) => {
      ready = resolve;
    });
    const response = reads.run('ReadonlyTxn', recent, slow);
    clock.advance(3000);
    ready();
    expect(await response).toBe('answer');
    expect(seen).toEqual([
      ['request', 'Range', 2, true],
      ['reading', 'Range', 2, true],
      ['request', 'ReadonlyTxn', 5, true],
      ['reading', 'ReadonlyTxn', 2, true],
    ]);
  });

  it('that complete synchronously are counted without reading the clock', () => {
    const { clock, seen, reads } = new Recorded();
    clock.monotonicMs = () => {
      throw new Error('the clock was read');
    };
    expect(reads.atOnce('Range', () => 'answer')).toBe('answer');
    const fail = (): never => {
      throw etcdError('Compacted');
    };
    expect(() => reads.atOnce('Range', fail)).toThrow('compacted');
    expect(seen).toEqual([
      ['request', 'Range', 0, true],
      ['reading', 'Range', 0, true],
      ['request', 'Range', 0, false],
      ['reading', 'Range', 0, false],
    ]);
  });

  it('are also timed if they fail, at any stage', async () => {
    const { seen, reads } = new Recorded();
    const fail = (): never => {
      throw etcdError('Compacted');
    };
    expect(() => reads.run('Range', undefined, fail)).toThrow('compacted');
    await expect(reads.run('Range', undefined, () => Promise.reject(etcdError('FutureRev')))).rejects.toThrow('future');
    await expect(reads.run('Range', Promise.reject(etcdError('Timeout')), () => 1)).rejects.toThrow('timed out');
    expect(seen.map(([what, , , isOk]) => [what, isOk])).toEqual([
      ['request', false],
      ['reading', false],
      ['request', false],
      ['reading', false],
      ['request', false],
    ]);
  });
});

describe('a member', () => {
  it('counts the leader changes that it has seen', async () => {
    const cluster = new ClusterRig(3);
    const changes = (): number[] => [1, 2, 3].map((id) => cluster.member(id).node.leaderChanges);
    await cluster.elect(1);
    await cluster.advance(ELECTION_MS);
    expect(changes()).toEqual([1, 1, 1]);
    cluster.member(1).node.transferLeader(2n);
    await cluster.advance(ELECTION_MS);
    expect(changes()).toEqual([2, 2, 2]);
  });
});
