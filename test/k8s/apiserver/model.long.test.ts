import { expect, it } from 'vitest';
import { setTimeout as sleep } from 'node:timers/promises';
import { lacks, LINUX } from '../../support/needs.ts';
import { targetKinds } from '../../support/target.ts';
import { Side } from './run.ts';
import { campaignSeed } from '../../support/test-length.ts';

/** A busy machine may need this long. An idle one needs a few seconds. */
const DEADLINE_MS = 60_000;
const EVENTS_WANTED = 1_500;

for (const kind of targetKinds()) {
  it.skipIf(lacks(LINUX))(
    `two simulated API servers observe no violation of Kubernetes' storage guarantees, even across a crash [${kind}]`,
    { timeout: 10 * DEADLINE_MS },
    async () => {
      const options = {
        members: 1,
        apiServers: 2,
        workers: 12,
        compactEveryMs: 1_500,
        seed: campaignSeed('API server model', 7),
        log: () => undefined,
      };
      const side = await Side.start(kind, options);
      try {
        const { model } = side;
        const deadlineMs = performance.now() + DEADLINE_MS;
        const isDone = (): boolean =>
          model.checkedEvents >= EVENTS_WANTED &&
          model.figures.compactions >= 2 &&
          model.figures.latencies.list.count > 60;
        await model.traffic(400, async () => {
          while (!isDone() && performance.now() < deadlineMs) await sleep(100);
        });
        await side.round(1_000, 300, 1);
        expect(model.findings.details).toEqual([]);
        expect(model.checkedEvents).toBeGreaterThan(100);
        expect(model.figures.compactions).toBeGreaterThan(0);
        expect(model.figures.resumed).toBeGreaterThan(0);
      } finally {
        await side.stop();
      }
    },
  );
}
