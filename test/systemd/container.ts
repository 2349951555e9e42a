/** A machine with real systemd: a systemd-nspawn container on the bridge that run.sh creates. */
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { need, type Need } from '../support/needs.ts';
import { until } from '../support/until.ts';

/** undefined outside run.sh, even if the user has named a root: the containers need its namespaces. */
export const SYSTEMD_ROOT: string | undefined =
  process.env['QUORATE_SYSTEMD_TESTS'] === 'yes' ? process.env['QUORATE_SYSTEMD_ROOT'] : undefined;
export const SYSTEMD: Need = need(
  'the namespaces that `npm run systemd:test` creates',
  () => SYSTEMD_ROOT !== undefined,
);
const BOOT_TIMEOUT_MS = 180_000;
/** With --keep-unit, a container takes over the control group of its process, so each needs its own. */
const HIERARCHIES = existsSync('/sys/fs/cgroup/cgroup.controllers')
  ? ['/sys/fs/cgroup']
  : ['/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified'].filter((path) => existsSync(path));

export class Container {
  readonly name: string;
  umask = '022';
  readonly #id: string;
  readonly #root: string;
  readonly #work: string;
  /** undefined: it shares the test's network namespace. */
  readonly #address: string | undefined;
  #nspawn: ChildProcess | undefined;
  #initPid = 0;
  static #count = 0;

  /** Root's home holds the release archive, and `work`/backup is mounted at /mnt/backup. */
  constructor(work: string, name: string, address?: string) {
    this.name = name;
    this.#id = `m${++Container.#count}`;
    this.#work = work;
    this.#address = address;
    const dir = join(work, this.#id);
    this.#root = join(dir, 'root');
    for (const part of ['root', 'upper', 'work', '../backup']) mkdirSync(join(dir, part), { recursive: true });
    sh(`mount -t overlay overlay -o lowerdir=${SYSTEMD_ROOT},upperdir=${dir}/upper,workdir=${dir}/work ${this.#root}`);
    onTestFinished(async () => {
      await this.powerOff();
      sh(`umount ${this.#root}`);
    });
    const archive = process.env['QUORATE_ARCHIVE'] ?? '';
    copyFileSync(archive, join(this.#root, 'root', basename(archive)));
    this.write('/etc/hostname', `${name}\n`);
    this.write('/etc/machine-id', '');
  }

  read(path: string): string {
    return readFileSync(join(this.#root, path), 'utf8');
  }

  write(path: string, content: string): void {
    writeFileSync(join(this.#root, path), content);
  }

  async boot(): Promise<void> {
    const id = this.#id;
    const network = this.#address === undefined ? '' : `--network-namespace-path=/run/netns/${id}`;
    if (this.#address !== undefined) {
      sh(`ip netns add ${id}; ip link add ${id} type veth peer name eth0 netns ${id}; ip link set ${id} master lan up
        ip -n ${id} address add ${this.#address}/24 dev eth0; ip -n ${id} link set eth0 up; ip -n ${id} link set lo up
        ip neighbour flush dev lan`);
    }
    const enter = this.#groups().map((group) => `mkdir ${group}; echo $$ >${group}/cgroup.procs`);
    const options = `--register=no --keep-unit --link-journal=no --resolv-conf=off --console=passive --quiet ${network}`;
    const command = `exec systemd-nspawn ${options} -M ${id} -D ${this.#root} --bind=${this.#work}/backup:/mnt/backup --boot`;
    const nspawn = spawn('sh', ['-ec', [...enter, command].join('\n')], { stdio: ['ignore', 'ignore', 'inherit'] });
    this.#nspawn = nspawn;
    const isUp = async (): Promise<boolean> => {
      const pid = readFileSync(`/proc/${nspawn.pid}/task/${nspawn.pid}/children`, 'utf8').trim();
      if (readFileSync(`/proc/${pid}/comm`, 'utf8') !== 'systemd\n') return false;
      this.#initPid = Number(pid);
      return (await this.attempt('systemctl start basic.target')).isOk;
    };
    await until(`${this.name} boots`, isUp, BOOT_TIMEOUT_MS);
  }

  /** Kills all its processes at once. */
  async powerOff(): Promise<void> {
    const nspawn = this.#nspawn;
    if (nspawn === undefined) return;
    this.#nspawn = undefined;
    if (nspawn.exitCode === null) {
      if (this.#initPid === 0) nspawn.kill();
      else process.kill(this.#initPid, 'SIGKILL');
      await once(nspawn, 'exit');
    }
    this.#initPid = 0;
    if (this.#address !== undefined) sh(`ip link delete ${this.#id}; ip netns delete ${this.#id}`);
    for (const group of this.#groups()) removeGroup(group);
  }

  /** Runs shell code as root, in root's home. */
  attempt(code: string): Promise<{ isOk: boolean; output: string }> {
    const args = [
      `--target=${this.#initPid}`,
      '--all',
      'bash',
      '-ec',
      `exec 2>&1; umask ${this.umask}; cd /root\n${code}`,
    ];
    const env = { PATH: '/usr/local/bin:/usr/sbin:/usr/bin', HOME: '/root' };
    return new Promise((resolve) => {
      execFile('nsenter', args, { env }, (error, output) => resolve({ isOk: error === null, output }));
    });
  }

  async run(code: string): Promise<string> {
    const { isOk, output } = await this.attempt(code);
    console.info(`${this.name}# ${code}\n${output}`);
    if (!isOk) expect.fail(`${code}\n${output}\n${(await this.attempt('journalctl -u quorate -n 30 -o cat')).output}`);
    return output;
  }

  #groups(): string[] {
    return HIERARCHIES.map((hierarchy) => join(hierarchy, `quorate-test-${process.pid}-${this.#id}`));
  }
}

function sh(code: string): void {
  execFileSync('sh', ['-ec', code]);
}

function removeGroup(group: string): void {
  if (!existsSync(group)) return;
  for (const entry of readdirSync(group, { withFileTypes: true }))
    if (entry.isDirectory()) removeGroup(join(group, entry.name));
  rmdirSync(group);
}
