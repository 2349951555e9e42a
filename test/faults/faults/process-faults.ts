import { setTimeout as sleep } from 'node:timers/promises';
import { disarm } from '../final-checks.ts';
import { smallVolumesMissing } from '../machine/small-volume.ts';
import { type Fault, minority, named, victim } from './fault.ts';

/** A member must exit within this time after SIGTERM. */
const STOP_MS = 15_000;

export const kill: Fault = {
  name: 'kill',
  takesMembers: true,
  async make(scene) {
    const member = await victim(scene);
    scene.note(`kill -9 ${member.name}`);
    await scene.cluster.kill(member);
    await sleep(scene.forMs);
    await scene.cluster.restart(member);
  },
};

export const killMinority: Fault = {
  name: 'kill-minority',
  takesMembers: true,
  async make(scene) {
    const members = minority(scene);
    scene.note(`kill -9 ${named(members)}`);
    await Promise.all(members.map((member) => scene.cluster.kill(member)));
    await sleep(scene.forMs);
    await Promise.all(members.map((member) => scene.cluster.restart(member)));
  },
};

export const killAll: Fault = {
  name: 'kill-all',
  takesMembers: true,
  async make({ cluster, note, random }) {
    note('kill -9 of all members');
    const members = [...cluster.members];
    await Promise.all(members.map((member) => cluster.kill(member)));
    await Promise.all(
      members.map(async (member) => {
        await sleep(random.below(500));
        await cluster.restart(member);
      }),
    );
  },
};

export const pause: Fault = {
  name: 'pause',
  takesMembers: true,
  async make(scene) {
    const member = await victim(scene);
    scene.note(`SIGSTOP ${member.name}`);
    scene.cluster.pause(member);
    await sleep(scene.forMs);
    scene.cluster.resume(member);
  },
};

/** Repeatedly kills the leader and restarts it. */
export const leaderChurn: Fault = {
  name: 'leader-churn',
  takesMembers: true,
  lasts: 2,
  async make({ cluster, note, forMs }) {
    const untilMs = performance.now() + forMs;
    do {
      const leader = await cluster.leader();
      note(`kill -9 of the leader ${leader.name}`);
      await cluster.kill(leader);
      await sleep(cluster.options.electionMs);
      await cluster.restart(leader);
    } while (performance.now() < untilMs);
  },
};

export const handOver: Fault = {
  name: 'hand-over',
  takesMembers: false,
  async make({ cluster, note, forMs, random }) {
    const untilMs = performance.now() + forMs;
    do {
      const leader = await cluster.probablyLeader();
      const candidates = cluster.running.filter((member) => member !== leader && !cluster.paused.has(member));
      const next = candidates[random.below(Math.max(1, candidates.length))];
      if (leader !== undefined && next !== undefined) {
        note(`${leader.name} transfers leadership to ${next.name}`);
        await leader.client.moveLeader(next.id, { timeoutMs: 3000 }).catch((error: unknown) => note(String(error)));
      }
      await sleep(300 + random.below(700));
    } while (performance.now() < untilMs);
  },
};

/** Stops and restarts one member at a time. */
export const rollingRestart: Fault = {
  name: 'rolling-restart',
  takesMembers: true,
  async make({ cluster, note }) {
    for (const member of cluster.members) {
      note(`SIGTERM ${member.name}`);
      member.server.signal('SIGTERM');
      const stopped = await Promise.race([member.server.exited().then(() => true), sleep(STOP_MS, false)]);
      if (!stopped) throw new Error(`${member.name} has not exited ${STOP_MS} ms after SIGTERM`);
      await cluster.restart(member);
      await cluster.leader();
    }
  },
};

export const diskFull: Fault = {
  name: 'disk-full',
  takesMembers: true,
  missing: () => smallVolumesMissing(),
  async make({ cluster, note, forMs }) {
    const member = cluster.members.find((each) => cluster.volumeOf(each));
    const volume = member && cluster.volumeOf(member);
    // The member may have been replaced by one without a small volume.
    if (member === undefined || volume === undefined) return;
    note(`the disk of ${member.name} is full`);
    volume.fill();
    await sleep(forMs);
    const survived = member.server.running;
    note(survived ? `${member.name} kept running` : `${member.name} exited`);
    volume.release();
    if (!survived) await cluster.restart(member);
    // A concurrent link fault can make this fail. The round clears the alarms again at its end.
    await disarm(cluster, 2000).catch(() => note('an alarm could not be cleared'));
  },
};

const HOUR_MS = 3_600_000;
const STEPS_MS = [-24 * HOUR_MS, -HOUR_MS, -3000, 3000, HOUR_MS, 24 * HOUR_MS];

export const clockStep: Fault = {
  name: 'clock-step',
  takesMembers: false,
  missing: ({ kind }) =>
    kind === 'quorate'
      ? undefined
      : "a process's wall clock can only be stepped from inside it, which is impossible in a Go program that uses the vDSO",
  async make(scene) {
    const { cluster, random, note, forMs } = scene;
    for (let steps = 0; steps < 3; steps++) {
      const member = await victim(scene);
      const offsetMs = STEPS_MS[random.below(STEPS_MS.length)] as number;
      note(`the wall clock of ${member.name} jumps by ${offsetMs / 1000} s`);
      cluster.clockOf(member).set(offsetMs);
      await sleep(forMs / 3);
    }
    for (const member of cluster.members) cluster.clockOf(member).reset();
  },
};
