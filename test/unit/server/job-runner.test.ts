import { describe, expect, it } from 'vitest';
import type { Job } from '#core/ports/job.ts';
import { JobRunner } from '#server/job-runner.ts';
import { ManualClock } from '../../support/manual-clock.ts';

/** A job that needs `units` units of work, and logs each step. */
class CountingJob implements Job<string> {
  readonly name: string;
  readonly log: string[];
  left: number;
  closed = 0;

  constructor(name: string, units: number, log: string[] = []) {
    this.name = name;
    this.left = units;
    this.log = log;
  }

  step(units: number): boolean {
    if (this.left === Infinity) throw new Error(`${this.name} broke`);
    this.log.push(this.name);
    this.left -= units;
    return this.left <= 0;
  }

  result(): string {
    return `${this.name} done`;
  }

  close(): void {
    this.closed++;
  }
}

describe('JobRunner', () => {
  it('completes and closes a small job synchronously', async () => {
    const runner = new JobRunner(new ManualClock());
    const job = new CountingJob('small', 10);
    const result = runner.run(job);
    expect([job.left <= 0, job.closed, runner.running]).toEqual([true, 1, 0]);
    expect(await result).toBe('small done');
  });

  it('alternates between long jobs, one time slice each', async () => {
    const clock = new ManualClock();
    clock.costMs = 1;
    const runner = new JobRunner(clock);
    const log: string[] = [];
    const [a, b] = [runner.run(new CountingJob('a', 1000, log)), runner.run(new CountingJob('b', 1000, log))];
    expect(runner.running).toBe(2);
    clock.advance(10_000);
    expect(await Promise.all([a, b])).toEqual(['a done', 'b done']);
    const changes = log.filter((name, at) => at > 0 && name !== log[at - 1]).length;
    expect(changes).toBeGreaterThan(4);
  });

  it('rejects and closes running jobs on stop, and any job submitted later', async () => {
    const clock = new ManualClock();
    clock.costMs = 1;
    const runner = new JobRunner(clock);
    const jobs = [new CountingJob('under way', 1_000_000), new CountingJob('late', 10)] as const;
    const first = runner.run(jobs[0]);
    runner.stop();
    await expect(first).rejects.toThrow('etcdserver: server stopped');
    await expect(runner.run(jobs[1])).rejects.toThrow('etcdserver: server stopped');
    expect(jobs.map(({ closed }) => closed)).toEqual([1, 1]);
    clock.advance(10_000);
    expect(jobs[0].left).toBeGreaterThan(0);
    expect(jobs[1].left).toBe(10);
  });

  it.each([
    [0, 0.25],
    [100, 3],
  ])('after %d ms of other work, a slice takes %d ms', (othersMs, sliceMs) => {
    const due: (() => void)[] = [];
    const clock = Object.assign(new ManualClock(), { soon: (run: () => void) => void due.push(run) });
    void new JobRunner(clock).run({ step: () => (clock.nowMs += 0.125) < 0, result: () => 0, close: () => {} });
    const startMs = (clock.nowMs += othersMs);
    for (const run of due.splice(0)) run();
    expect(clock.nowMs - startMs).toBe(sliceMs);
  });

  it('rejects with what a job throws, and closes it once', async () => {
    const runner = new JobRunner(new ManualClock());
    const job = new CountingJob('bad', Infinity);
    await expect(runner.run(job)).rejects.toThrow('bad broke');
    expect(job.closed).toBe(1);
  });

  it('skips a blocked job and continues with the others', async () => {
    const clock = new ManualClock();
    clock.costMs = 1;
    const runner = new JobRunner(clock);
    let blocked = true;
    const log: string[] = [];
    const waiting = runner.run(new CountingJob('waiting', 500, log), () => blocked);
    const free = runner.run(new CountingJob('free', 500, log));
    clock.advance(5000);
    expect(await free).toBe('free done');
    expect(log).not.toContain('waiting');
    blocked = false;
    clock.advance(5000);
    expect(await waiting).toBe('waiting done');
  });

  it('does not keep a new job waiting for the next poll of a blocked one', () => {
    const clock = new ManualClock();
    const runner = new JobRunner(clock);
    void runner.run(new CountingJob('waiting', 500), () => true);
    // Each step uses up a complete slice.
    let steps = 0;
    const step = (): boolean => {
      clock.nowMs += 1;
      return ++steps === 3;
    };
    void runner.run({ step, result: () => undefined, close: () => {} });
    clock.advance(2);
    expect(steps).toBe(3);
  });
});
