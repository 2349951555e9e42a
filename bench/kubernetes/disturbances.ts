/** What can disturb a steady load, and the measurement of one such event. */
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeRangeRequest } from '#core/gen/rpc.ts';
import { cost, type Measurement } from '../case.ts';
import { PATH } from '../load/client.ts';
import type { Server } from '../servers/server.ts';
import type { ApiServer } from './api-server.ts';
import type { Deployment } from './deployment.ts';
import { clientFigures } from './figures.ts';
import type { OpenLoop, Running } from './open-loop.ts';
import { Recovery } from './recovery.ts';
import type { DisturbanceName } from './settings.ts';
import type { Tally } from './tally.ts';

const SAMPLE_MS = 50;

interface Scene extends Running {
  readonly deployment: Deployment;
  readonly tally: Tally;
  readonly leader: Server;
  /** The only member, if there is no other. */
  readonly follower: Server;
  readonly pause: () => Promise<void>;
}

interface Disturbance {
  /** The name of its phase in the results. */
  readonly phase: string;
  /** The recovery counts from the end of a pause. Otherwise it counts from the start, because the server decides the duration. */
  readonly isPause: boolean;
  run(scene: Scene): Promise<unknown>;
}

export const DISTURBANCES: Readonly<Record<DisturbanceName, Disturbance>> = {
  leader: { phase: 'leader paused', isPause: true, run: ({ leader, pause }) => leader.pausedDuring(pause) },
  follower: { phase: 'follower paused', isPause: true, run: ({ follower, pause }) => follower.pausedDuring(pause) },
  'api-server': {
    phase: 'API server paused',
    isPause: true,
    run: ({ apiServers, pause }) => (apiServers.at(-1) as ApiServer).pausedDuring(pause),
  },
  disk: {
    phase: "leader's disk paused",
    isPause: true,
    run: ({ deployment, leader, pause }) =>
      deployment.limits.diskPausedDuring(deployment.servers.indexOf(leader), pause),
  },
  restart: { phase: 'member restarted', isPause: false, run: restart },
  relist: { phase: 'all list again', isPause: false, run: relist },
};

/** As under kubeadm, an API server has one member, and waits for it. */
async function restart({ deployment, follower, apiServers }: Scene): Promise<void> {
  const affected = apiServers.filter(({ port }) => port === follower.port);
  for (const apiServer of affected) apiServer.disconnect();
  await deployment.restart(follower);
  await Promise.all(affected.map((apiServer) => apiServer.reconnect()));
}

/** Each watch cache reads its resource on the connection that also carries the writes and the watch. */
function relist({ apiServers, watched, tally }: Scene): Promise<unknown> {
  const lists = apiServers.flatMap((apiServer) =>
    watched.map(async (resource) => {
      try {
        const { bytes } = await apiServer.client(resource).drain(PATH.range, encodeRangeRequest(resource.keys.range));
        // Objects are replaced meanwhile, and some of those writes may have failed.
        if (bytes < (resource.preloaded * resource.valueBytes) / 10) throw new Error(`a LIST of only ${bytes} bytes`);
      } catch (error) {
        tally.failWith('LISTs', error);
      }
    }),
  );
  return Promise.all(lists);
}

/** Runs the load until it is normal again after the disturbance, or until the time for that is over. */
export async function disturb(
  deployment: Deployment,
  load: OpenLoop,
  speed: number,
  disturbance: Disturbance,
): Promise<Measurement[]> {
  const { leadInMs, pauseMs, normalForMs, recoveryMsMax } = deployment.context.sizes.production;
  const leader = await deployment.leader();
  const follower = deployment.servers.find((server) => server !== leader) ?? leader;
  const observe = async (tally: Tally, running: Running): Promise<Measurement[]> => {
    const recovery = new Recovery();
    const sample = (): void => {
      const counts = { failedWrites: tally.failed('writes'), cancelledWatchers: tally.cancelledWatchers };
      recovery.add({ atMs: performance.now(), ...running.delays(), ...counts });
    };
    const startMs = performance.now();
    sample();
    const sampler = setInterval(sample, SAMPLE_MS);
    try {
      await disturbance.run({ ...running, deployment, tally, leader, follower, pause: () => sleep(pauseMs) });
      const endMs = performance.now();
      const isNormal = (): boolean => recovery.normalForMs(endMs) >= normalForMs;
      while (!isNormal() && performance.now() < endMs + recoveryMsMax + normalForMs) await sleep(SAMPLE_MS);
      const { latencyMs, watchLagMs } = recovery.since(disturbance.isPause ? endMs : startMs);
      return [
        { ...cost('until normal', Math.max(latencyMs, watchLagMs) / 1000, 's'), headline: true },
        cost('until latency is normal', latencyMs / 1000, 's'),
        cost('until watch lag is normal', watchLagMs / 1000, 's'),
        cost('not normal at the end', isNormal() ? 0 : 1, 'runs'),
        cost('duration', (endMs - startMs) / 1000, 's'),
      ];
    } finally {
      clearInterval(sampler);
    }
  };
  const [tally, figures] = await load.run(deployment.ports, { warmupMs: leadInMs, speed }, observe);
  // Rates and percentiles would depend on how long the phase ran.
  const counts = clientFigures(tally).filter(({ name }) => /failed|cancelled|greatest|generator/.test(name));
  const slowest = tally.writes.count === 0 ? [] : [cost('slowest successful write', tally.writes.maxMs, 'ms')];
  return [...figures, ...slowest, ...counts];
}
