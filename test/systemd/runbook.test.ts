/** Runs every command block of the runbook and its related pages on the shipped unit, on one cluster. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { workDirectory } from '../integration/cluster-commands/folder-machine.ts';
import { parseSteps } from '../support/migration-guide.ts';
import { ETCD, lacks } from '../support/needs.ts';
import { etcdBinDir } from '../support/real-etcd.ts';
import { Container, SYSTEMD } from './container.ts';

const ETCD_BIN_DIR = etcdBinDir();
const ETCD_ARCHIVE = 'etcd-v3-linux';

const SOON = { timeout: 120_000, interval: 2000 };
const RAISED_REVISION = 1_000_000_000;

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8');
const PAGES = ['operations', 'backup', 'restore', 'upgrade', 'full-store', 'damaged-data']
  .map((page) => read(`docs/${page}.md`))
  .join('\n');
/** The steps that the tests in test/kind and later-settings.test.ts run. */
const RUN_ELSEWHERE = /^(?:kubeadm-|helm-|backup-(?:first|others)$)/;
const runbook = parseSteps(PAGES);
const tutorial = parseSteps(read('docs/tutorial.md'));
const followed = new Set<string>();

function step(name: string, steps = runbook): string {
  if (steps === runbook) followed.add(name);
  return steps.get(name) ?? expect.fail(`the manual has no step ${name}`);
}

/** `bash -e` ignores a failure before the last `&&` of a line, so each part's status is checked. */
function shell(machine: Container, ...parts: string[]): Promise<string> {
  return machine.run([step('variables'), ...parts].join('\n[ $? = 0 ]\n'));
}

const follow = (machine: Container, ...names: string[]): Promise<string> =>
  shell(machine, ...names.map((name) => step(name)));

class Cluster {
  machines: Container[] = [];
  readonly #work = workDirectory();
  readonly #keys: string[] = [];

  get q1(): Container {
    return this.machines[0]!;
  }

  get q3(): Container {
    return this.machines[2]!;
  }

  async start(): Promise<void> {
    chmodSync(this.#work, 0o755);
    // As in etcd's releases, the programs are in one folder.
    mkdirSync(join(this.#work, 'backup'));
    const archive = join(this.#work, `backup/${ETCD_ARCHIVE}.tar.gz`);
    execFileSync('tar', ['-czhf', archive, `--transform=s,^,${ETCD_ARCHIVE}/,`, '-C', ETCD_BIN_DIR!, 'etcdctl']);
    this.machines = await Promise.all([1, 2, 3].map((number) => this.newMachine(number)));
    await this.q1.run(step('init', tutorial));
    for (const [at, machine] of this.machines.entries()) {
      if (at === 0) continue;
      const adapted = (name: string): string =>
        step(name, tutorial)
          .replaceAll('q2.invitation', 'first')
          .replace('q2', machine.name)
          .replace('.12', `.1${at + 1}`);
      await this.q1.run(adapted('invite'));
      await this.copy(this.q1, 'first', [machine]);
      await machine.run(`${adapted('join')}; rm first`);
    }
    expect(await this.q1.run(`${step('write', tutorial)}\nquorate drill`)).toContain('OK\nfoo\nbar\n');
  }

  /** `init` and `join` keep a unit that exists. */
  async newMachine(number: number): Promise<Container> {
    const machine = new Container(this.#work, `q${number}`, `10.0.0.1${number}`);
    machine.write('/etc/systemd/system/quorate.service', read('deploy/systemd/quorate.service'));
    await machine.boot();
    await machine.run(
      `${step('install', tutorial)}\ncp /mnt/backup/${ETCD_ARCHIVE}.tar.gz .\n${step('etcdctl', tutorial)}`,
    );
    return machine;
  }

  /** Moves a file between root's homes. */
  async copy(from: Container, file: string, to: readonly Container[]): Promise<void> {
    await from.run(`mv ${file} /mnt/backup/transfer`);
    for (const machine of to) await machine.run(`cp /mnt/backup/transfer ${file}`);
  }

  async onEach(...names: string[]): Promise<string[]> {
    const outputs: string[] = [];
    for (const machine of this.machines) outputs.push(await follow(machine, ...names));
    return outputs;
  }

  /** Writes one more key, and resolves to its revision. */
  async write(on = this.q1): Promise<number> {
    const key = `key-${this.#keys.length + 10}`;
    const output = await vi.waitFor(() => this.#etcdctl(on, `put ${key} x -w json`), SOON);
    this.#keys.push(key);
    return Number(/"revision":(\d+)/.exec(output)?.[1]);
  }

  /** Each member serves all keys, takes a write, and would start at boot. */
  async expectWhole(): Promise<void> {
    for (const machine of this.machines) {
      await machine.run('timeout 120 systemctl start quorate; systemctl is-enabled quorate');
      const output = await vi.waitFor(() => this.#etcdctl(machine, 'get key- --prefix --keys-only'), SOON);
      expect(output.match(/^key-\d+/gm) ?? []).toEqual(this.#keys);
      await this.write(machine);
    }
  }

  async idOf({ name }: Container): Promise<string> {
    const members = await this.#etcdctl(this.q1, 'member list');
    return new RegExp(`^(\\w+), started, ${name},`, 'm').exec(members)?.[1] ?? expect.fail(members);
  }

  /** Resolves once the backup has every write. */
  drill(on = this.q1): Promise<string> {
    return vi.waitFor(() => follow(on, 'check'), SOON);
  }

  #etcdctl(on: Container, command: string): Promise<string> {
    return shell(on, `ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 etcdctl ${command}`);
  }
}

async function inspectAndBackUp(cluster: Cluster): Promise<void> {
  const { q1 } = cluster;
  await cluster.drill();
  const revision = await cluster.write();
  expect(await cluster.drill()).toMatch(/^ok: the restored data equals/m);
  const time = new Date().toISOString();
  await cluster.write();
  await cluster.drill();
  expect(await shell(q1, step('restore-copy').replace(/\d{4}-\S+Z/, time))).toContain(`Revision ${revision}`);
  expect(await vi.waitFor(() => follow(q1, 'doctor'), SOON)).toMatch(/^ok +backup/m);
  expect(await follow(q1, 'snapshot')).toContain('TOTAL KEYS');
  await follow(q1, 'scrub');
  await vi.waitFor(() => q1.run('journalctl -u quorate -o cat | grep "a scrub found no damage"'), SOON);
}

async function maintain(cluster: Cluster): Promise<void> {
  const { q1, machines } = cluster;
  const revision = await cluster.write();
  expect(await follow(q1, 'compact')).toContain(`compacted revision ${revision}`);

  const pid = (): Promise<string> => q1.run('systemctl show -P MainPID quorate');
  const before = await pid();
  for (const machine of machines) await machine.run('echo "backup-keep: 30d" >>/etc/quorate/quorate.yaml');
  expect((await follow(q1, 'upgrade')).match(/ ok +quorate \d/g)).toHaveLength(3);
  expect(await pid()).not.toBe(before);

  await q1.run(/Create a key with `([^`]+)`/.exec(PAGES)?.[1] ?? expect.fail('no command creates a key'));
  await cluster.copy(q1, 'new.key', machines);
  await cluster.onEach('rotate-key');
  await cluster.expectWhole();
  await cluster.drill();
  await vi.waitFor(() => follow(q1, 'doctor'), SOON);
}

async function loseOneMember(cluster: Cluster): Promise<void> {
  const { q1, q3 } = cluster;
  // The configuration of the first member lists no peer.
  const kept = await cluster.idOf(q1);
  await follow(q1, 'rejoin');
  await cluster.expectWhole();
  expect(await cluster.idOf(q1)).toBe(kept);

  const ids = [await cluster.idOf(q3)];
  await q3.run('systemctl stop quorate');
  await follow(q1, 'replace');
  await follow(q3, 'rejoin');
  await cluster.expectWhole();
  ids.push(await cluster.idOf(q3));

  await q3.powerOff();
  cluster.machines[2] = await cluster.newMachine(3);
  await follow(q1, 'invite');
  await cluster.copy(q1, 'q3.invitation', [cluster.q3]);
  // It refuses until the peers have noticed the silence.
  await vi.waitFor(() => follow(cluster.q3, 'join'), SOON);
  await cluster.expectWhole();
  expect(new Set([...ids, await cluster.idOf(q3)]).size).toBe(3);
}

async function restoreFromBackup(cluster: Cluster): Promise<void> {
  const [q1, q2, q3] = cluster.machines as [Container, Container, Container];
  // The only surviving directory is older than the backup.
  await q1.run('systemctl stop quorate');
  const revision = await cluster.write(q2);
  await cluster.drill(q2);
  await cluster.onEach('stop');
  for (const machine of [q2, q3]) await machine.run('rm -r /var/lib/quorate');
  expect(await follow(q1, 'newest')).toMatch(/^newest: the backup/m);
  for (const output of await cluster.onEach('prepare', 'restore-backup'))
    expect(output).toContain(`Revision ${revision}`);
  await cluster.onEach('start');
  await cluster.expectWhole();
  expect(await cluster.write()).toBeGreaterThan(revision + RAISED_REVISION);
  await cluster.drill();
}

async function restoreFromSurvivor(cluster: Cluster): Promise<void> {
  const { q1, machines } = cluster;
  const revision = await cluster.write();
  await cluster.drill();
  // A leader that stops appends entries, so q1 stops last.
  for (const machine of machines.toReversed()) await follow(machine, 'stop');
  expect(await follow(q1, 'newest', 'save')).toMatch(/^newest: \/var\/lib\/quorate\/data$/m);
  await cluster.copy(q1, 'last.db', machines);
  for (const machine of machines)
    await shell(machine, step('prepare').replace('restored-1', 'restored-2'), step('restore-snapshot'));
  await cluster.onEach('start');
  await cluster.expectWhole();
  expect(await cluster.write()).toBeGreaterThan(revision + RAISED_REVISION);
  await cluster.drill();
  await vi.waitFor(() => follow(q1, 'doctor'), SOON);
}

async function loseQuorum(cluster: Cluster): Promise<void> {
  await Promise.all(cluster.machines.splice(1).map((machine) => machine.powerOff()));
  expect(await follow(cluster.q1, 'recover-plan')).toContain('--gone q2,q3');
  await follow(cluster.q1, 'recover');
  await cluster.expectWhole();
}

describe.skipIf(lacks(SYSTEMD, ETCD))('on real systemd', () => {
  test("the runbook's commands work, and lose no write", { timeout: 3_600_000 }, async () => {
    const cluster = new Cluster();
    await cluster.start();
    await inspectAndBackUp(cluster);
    await maintain(cluster);
    await loseOneMember(cluster);
    await restoreFromBackup(cluster);
    await restoreFromSurvivor(cluster);
    await loseQuorum(cluster);
    expect([...followed].sort()).toEqual([...runbook.keys()].filter((name) => !RUN_ELSEWHERE.test(name)).sort());
    // A block with a need is for another kind of installation.
    expect(PAGES.match(/(?<!<!-- needs: .*\n\n)^```sh$/gm)).toHaveLength(runbook.size);
  });
});
