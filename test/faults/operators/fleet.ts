/** A cluster whose members, binaries and data directories an operator replaces. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { initialCluster } from '../../../scripts/cluster/member-process.ts';
import { freePort } from '../../support/free-port.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { etcdToolPath } from '../../support/real-etcd.ts';
import { shown } from '../checks/violation.ts';
import { type Command, type ServerKind, ServerProcess } from '../../support/server-process.ts';

/** Long enough for a snapshot of hundreds of megabytes on a busy machine. */
const TIMEOUT_MS = 180_000;
const CALL_MS = 5000;

export interface MemberSlot {
  readonly name: string;
  readonly dataDir: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly client: RawClient;
  kind: ServerKind;
  server: ServerProcess;
  /** A step is changing or has removed this member, so serve() must not start it. */
  isHeld: boolean;
}

/** The bootstrap flags, which a member with data ignores. */
interface BootstrapFlags {
  readonly state: 'new' | 'existing';
  readonly token: string;
  readonly members: readonly MemberSlot[];
}

export class Fleet {
  /** The current members, running or not. */
  seats: MemberSlot[] = [];
  readonly note: (what: string) => void;
  readonly #logs: string;
  #root = '';
  #names = 0;
  #tokens = 0;

  constructor(logs: string, note: (what: string) => void) {
    this.#logs = logs;
    this.note = note;
  }

  get running(): MemberSlot[] {
    return this.seats.filter(({ server }) => server.running);
  }

  /** Allocates addresses and a directory name for a new member. */
  async place(kind: ServerKind): Promise<MemberSlot> {
    this.#root ||= await mkdtemp(join(tmpdir(), 'quorate-operators-data-'));
    const name = `m${++this.#names}`;
    const [client, peer] = [await freePort(), await freePort()];
    const seat = {
      name,
      kind,
      dataDir: join(this.#root, name),
      clientUrl: `http://127.0.0.1:${client}`,
      peerUrl: `http://127.0.0.1:${peer}`,
      client: new RawClient(`127.0.0.1:${client}`),
    };
    return Object.assign(seat, {
      server: this.#process(seat, { state: 'new', token: '', members: [] }),
      isHeld: false,
    });
  }

  /** Replaces all members by a new cluster that is restored from a snapshot. */
  async restore(file: string, kinds: readonly ServerKind[]): Promise<void> {
    for (const seat of this.seats) await this.forget(seat);
    const seats: MemberSlot[] = [];
    for (const kind of kinds) seats.push(await this.place(kind));
    const bootstrap: BootstrapFlags = { state: 'new', token: `restored-${++this.#tokens}`, members: seats };
    for (const seat of seats) {
      await runTool(seat.kind === 'etcd' ? tool('etcdutl') : quorateCommand(), [
        'snapshot',
        'restore',
        file,
        `--name=${seat.name}`,
        `--data-dir=${seat.dataDir}`,
        `--initial-advertise-peer-urls=${seat.peerUrl}`,
        `--initial-cluster=${initialCluster(seats)}`,
        `--initial-cluster-token=${bootstrap.token}`,
      ]);
      seat.server = this.#process(seat, bootstrap);
    }
    this.seats = seats;
    await Promise.all(seats.map((seat) => this.serve(seat)));
  }

  /** Saves a snapshot of a running member. */
  async snapshot(): Promise<string> {
    const [seat] = this.running;
    if (seat === undefined) throw new Error('no member is running');
    await mkdir(this.#root, { recursive: true });
    const file = join(this.#root, `snapshot-${this.#tokens}.db`);
    await rm(file, { force: true });
    const command = seat.kind === 'etcd' ? tool('etcdctl') : quorateCommand();
    await runTool(command, ['snapshot', 'save', file, `--endpoints=${seat.clientUrl}`]);
    return file;
  }

  /** Adds a member, and resolves when it serves and votes. */
  async join(kind: ServerKind, asLearner: boolean): Promise<MemberSlot> {
    const seat = await this.place(kind);
    await this.ask('MemberAdd', async (client) => {
      const known = (await this.#members(client)).some(({ peerURLs }) => peerURLs.includes(seat.peerUrl));
      if (!known) await this.#change(client, 'MemberAdd', { peerURLs: [seat.peerUrl], isLearner: asLearner });
    });
    this.seats.push(seat);
    seat.server = this.#process(seat, { state: 'existing', token: '', members: this.seats });
    await this.serve(seat);
    if (!asLearner) return seat;
    await this.ask('MemberPromote', async (client) => {
      const self = (await this.#members(client)).find(({ peerURLs }) => peerURLs.includes(seat.peerUrl));
      if (self?.isLearner === true) await this.#change(client, 'MemberPromote', { ID: self.ID });
    });
    return seat;
  }

  /** Removes a member from the cluster, and its data. */
  async remove(seat: MemberSlot): Promise<void> {
    seat.isHeld = true;
    await this.ask('MemberRemove', async (client) => {
      const known = (await this.#members(client)).find(({ peerURLs }) => peerURLs.includes(seat.peerUrl));
      if (known !== undefined) await this.#change(client, 'MemberRemove', { ID: known.ID });
    });
    await this.forget(seat);
    this.seats = this.seats.filter((other) => other !== seat);
  }

  /** Kills a member, deletes its data, and restarts it under the same ID. */
  async emptied(seat: MemberSlot): Promise<void> {
    seat.isHeld = true;
    await seat.server.kill();
    await rm(seat.dataDir, { recursive: true, force: true });
    seat.server = this.#process(seat, { state: 'existing', token: '', members: this.seats });
    seat.isHeld = false;
    await this.serve(seat);
  }

  /** Starts quorate on an etcd member's directory. */
  async takeOver(seat: MemberSlot): Promise<void> {
    seat.isHeld = true;
    await seat.server.kill();
    seat.kind = 'quorate';
    seat.server = this.#process(seat, { state: 'existing', token: '', members: this.seats });
    seat.isHeld = false;
    await this.serve(seat);
  }

  /** Starts a member, and restarts it if it is killed meanwhile. Resolves when it is ready or removed. */
  async serve(seat: MemberSlot): Promise<void> {
    const deadlineMs = Date.now() + TIMEOUT_MS;
    while (!seat.isHeld) {
      if (Date.now() > deadlineMs) throw new Error(`${seat.name} is not ready:\n${seat.server.logTail(10)}`);
      try {
        if (!seat.server.running) await seat.server.restart();
        await seat.client.status({ timeoutMs: CALL_MS });
        return;
      } catch (error) {
        const text = String(error);
        if (seat.isHeld) return;
        if (text.includes('ended before it was ready') && !text.includes('signal SIGKILL')) throw error;
        await sleep(200);
      }
    }
  }

  async forget(seat: MemberSlot): Promise<void> {
    seat.isHeld = true;
    seat.client.close();
    await seat.server.kill();
    await rm(seat.dataDir, { recursive: true, force: true });
  }

  /** Tries the members in turn until one succeeds. Any of them may be down or without a leader. */
  async ask<T>(what: string, question: (client: RawClient) => Promise<T>): Promise<T> {
    const deadlineMs = Date.now() + TIMEOUT_MS;
    let last: unknown;
    while (Date.now() < deadlineMs) {
      for (const { client } of this.running) {
        try {
          return await question(client);
        } catch (error) {
          last = error;
        }
      }
      await sleep(300);
    }
    throw new Error(`${what} failed on every member: ${String(last)}`, { cause: last });
  }

  async stop(): Promise<void> {
    await Promise.all(this.seats.map((seat) => this.forget(seat)));
    if (this.#root !== '') await rm(this.#root, { recursive: true, force: true });
  }

  async #members(client: RawClient) {
    return (await client.memberList({ linearizable: true }, { timeoutMs: CALL_MS })).members;
  }

  async #change(client: RawClient, method: string, request: object): Promise<void> {
    await client.unary('etcdserverpb.Cluster', method, request, { timeoutMs: CALL_MS });
    this.note(`${method} ${shown(request)}`);
  }

  #process(seat: Omit<MemberSlot, 'server' | 'isHeld'>, { state, token, members }: BootstrapFlags): ServerProcess {
    const command: Command = seat.kind === 'etcd' ? tool('etcd') : quorateCommand();
    return ServerProcess.prepare(command, {
      name: seat.name,
      dataDir: seat.dataDir,
      readyTimeoutMs: TIMEOUT_MS,
      logPath: join(this.#logs, `${seat.name}.log`),
      member: { clientUrl: seat.clientUrl, peerUrl: seat.peerUrl, initialCluster: initialCluster(members), state },
      flags: [
        `--initial-cluster-token=${token || 'etcd-cluster'}`,
        // A short log forces a snapshot for each new member.
        '--snapshot-count=200',
        '--snapshot-catchup-entries=50',
      ],
    });
  }
}

function tool(name: 'etcd' | 'etcdctl' | 'etcdutl'): Command {
  return { kind: 'etcd', file: etcdToolPath(name), args: [] };
}

async function runTool({ file, args }: Command, more: readonly string[]): Promise<void> {
  await promisify(execFile)(file, [...args, ...more], { timeout: TIMEOUT_MS, maxBuffer: 64 * 1024 * 1024 });
}
