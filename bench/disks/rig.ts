/** A cluster whose members each have a device. It is filled once, and its devices are slow only within onProfile(). */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '#core/base/assert.ts';
import { Cluster, type MemberStatus } from '../../test/support/cluster.ts';
import { Client } from '../load/client.ts';
import { type Link, planCluster } from '../servers/link.ts';
import { filesBelow } from '../servers/proc.ts';
import { type MemberPlace, newPlace, Server, type ServerSpec } from '../servers/server.ts';
import { compile, Device } from './device.ts';
import { INSTANT, type Profile } from './profiles.ts';
import { podsIn, Traffic, Workload } from './traffic.ts';
import type { Figures } from './verdicts.ts';

/** No scheduled scrub may fall into another job's measurement. */
const FLAGS = { quorate: ['--scrub-interval=0'], etcd: [] };
const QUOTA_FLAG = '--quota-backend-bytes=8589934592';
export const RIG_MEMBERS = 3;
const POLL_MS = 100;
const JOB_MS_MAX = 600_000;

export interface RigSettings {
  readonly megabytes: number;
  readonly writesPerSecond: number;
  /** The time of a measurement that has no end of its own. */
  readonly seconds: number;
  /** Between the members. Default: none. */
  readonly roundTripMs?: number;
}

export interface Member {
  readonly place: MemberPlace;
  readonly device: Device;
  server?: Server;
}

export async function withClient<T>({ place }: Member, use: (client: Client) => Promise<T>): Promise<T> {
  const client = await Client.open(place.port);
  return use(client).finally(() => client.close());
}

export async function until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + JOB_MS_MAX; !(await isMet()); await sleep(POLL_MS))
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
}

/** Runs `use` on a filled cluster, and frees its devices also if the process exits meanwhile. */
export async function withRig<T>(
  spec: ServerSpec,
  dir: string,
  settings: RigSettings,
  use: (rig: Rig) => Promise<T>,
): Promise<T> {
  const rig = new Rig(spec, dir, settings);
  const close = (): void => rig.closeDevices();
  // Before the listener that removes `dir`.
  process.prependListener('exit', close);
  try {
    await rig.fill();
    return await use(rig);
  } finally {
    await rig.stop();
    process.off('exit', close);
  }
}

export class Rig extends Cluster<Member> {
  readonly dir: string;
  readonly settings: RigSettings;
  readonly pods: number;
  readonly workload: Workload;
  readonly #spec: ServerSpec;
  readonly #deviceProgram: string;
  readonly #lockProgram: string;
  readonly #members = new Set<Member>();
  #link: Link | undefined;

  constructor(spec: ServerSpec, dir: string, settings: RigSettings) {
    super();
    this.#spec = spec;
    this.dir = dir;
    this.settings = settings;
    this.pods = podsIn(settings.megabytes);
    this.workload = new Workload(this.pods);
    this.#deviceProgram = compile('slow-device', dir);
    this.#lockProgram = compile('lock-files', dir);
  }

  get running(): Member[] {
    return [...this.#members].filter(({ server }) => server !== undefined);
  }

  async fill(): Promise<void> {
    const { roundTripMs = 0 } = this.settings;
    const { places, link } = await planCluster(this.dir, RIG_MEMBERS, this.#spec.hasSecurePeers, roundTripMs);
    this.#link = link;
    const members = places.map((place) => this.add(place));
    await Promise.all(members.map((member) => this.start(member)));
    const { port } = (await this.leader()).place;
    await this.workload.fill(port);
  }

  newPlace(name: string): Promise<MemberPlace> {
    return newPlace(name, this.#spec.hasSecurePeers);
  }

  add(place: MemberPlace): Member {
    // For the WAL, and for two copies of the database with its history.
    const gibibytes = 2 + Math.ceil(this.settings.megabytes / 250);
    const member = { place, device: new Device(this.#deviceProgram, join(this.dir, place.name), gibibytes) };
    this.#members.add(member);
    return member;
  }

  async remove(member: Member): Promise<void> {
    await member.server?.kill();
    member.device.close();
    this.#members.delete(member);
  }

  async start(member: Member, flags: readonly string[] = []): Promise<void> {
    const { place, device } = member;
    member.server = await Server.start(this.#spec, {
      place,
      dataDir: join(device.dir, 'data'),
      logFile: `${device.dir}.log`,
      flags: [QUOTA_FLAG, ...FLAGS[this.#spec.kind], ...flags],
    });
  }

  async stopFollower(): Promise<Member> {
    const member = must((await this.followers())[0], 'a follower');
    await this.stopMember(member);
    return member;
  }

  async stopMember(member: Member): Promise<void> {
    await must(member.server, 'a running member').stop();
    delete member.server;
  }

  /** Returns a function that waits until each member has logged `message` after this call. */
  expectLog(message: string, members = this.running): () => Promise<void> {
    const logs = members.map(({ device }) => `${device.dir}.log`);
    const starts = logs.map((log) => readFileSync(log).length);
    return () => until(`"${message}"`, () => logs.every((log, at) => readFileSync(log).includes(message, starts[at])));
  }

  /** Writes as fast as possible, through all members. */
  write(count: number): Promise<void> {
    const ports = this.running.map(({ place }) => place.port);
    return this.workload.burstThrough(ports, count);
  }

  /** Runs `work` on slow devices. The running members' databases are in the page cache, and no page is dirty. */
  async onProfile<T>(profile: Profile, work: () => Promise<T>): Promise<T> {
    const files = await Promise.all(this.running.map(({ device }) => filesBelow(join(device.dir, 'data/member/snap'))));
    const lock = spawn(this.#lockProgram, files.flat(), { stdio: ['pipe', 'pipe', 'inherit'] });
    const exited = once(lock, 'exit');
    try {
      await Promise.race([once(lock.stdout, 'data'), exited]);
      if (lock.exitCode !== null) throw new Error('cannot lock the databases in memory');
      for (const { device } of this.#members) device.sync();
      for (const { device } of this.#members) device.imitate(profile);
      return await work();
    } finally {
      for (const { device } of this.#members) device.imitate(INSTANT);
      lock.kill();
      await exited;
    }
  }

  /**
   * Runs `job` under traffic, and counts the requests to the device of `subject`. A job that repeats its work resolves
   * with the number of repetitions.
   */
  measure(
    profile: Profile,
    subject: Member,
    job: (traffic: Traffic) => Promise<number | void>,
    writesPerSecond = this.settings.writesPerSecond,
  ): Promise<Figures> {
    return this.onProfile(profile, async () => {
      const [traffic, end, termBefore] = [new Traffic(this.workload), new AbortController(), await this.#term()];
      for (const { place } of this.running) await traffic.addMember(place.port);
      const [requests, startMs] = [subject.device.countRequests(), performance.now()];
      const sending = traffic.run(writesPerSecond, end.signal);
      const timeout = sleep(JOB_MS_MAX, undefined, end).then(() => Promise.reject(new Error('the job timed out')));
      const repetitions = await Promise.race([job(traffic), timeout]).finally(() => end.abort());
      const seconds = (performance.now() - startMs) / 1000 / (repetitions ?? 1);
      await sending;
      return { ...traffic.figures, seconds, requests: requests(), elections: (await this.#term()) - termBefore };
    });
  }

  async stop(): Promise<void> {
    for (const member of this.#members) await this.remove(member);
    this.#link?.close();
  }

  /** For the exit of the process, which kills the members. */
  closeDevices(): void {
    for (const { device } of this.#members) device.close();
  }

  protected async statusOf(member: Member): Promise<MemberStatus> {
    const { header, leader } = await withClient(member, (client) => client.status());
    return { id: header?.memberId ?? 0n, leader };
  }

  async #term(): Promise<number> {
    const statuses = await Promise.all(this.running.map((member) => withClient(member, (client) => client.status())));
    return Math.max(...statuses.map(({ raftTerm }) => raftTerm));
  }
}
