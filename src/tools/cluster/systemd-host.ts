/** A host with systemd, on which the command runs as root. The paths are those of deploy/systemd. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { PUBLIC, replaceFile, writeFile } from './files.ts';
import { SYSTEM_LAYOUT, type Host, type Owner } from './host.ts';
import { hasAddress, isRunning } from './local-machine.ts';
import { realPathOf, variablesOf } from './program.ts';
import { isHiddenFromService, MEMBER_UNIT, memberDropIn, RENEWAL_TIMER, renewalUnit, SERVICE_USER } from './units.ts';

const UNIT_DIR = '/etc/systemd/system';
const UNIT = 'quorate.service';
const TIMER = 'quorate-certs.timer';
/** A backup folder on a shared file system needs the same ID on every machine. */
const SERVICE_UID = '2379';
const RESTARTS_MAX = 3;

export function hasSystemd(): boolean {
  return process.getuid?.() === 0 && existsSync('/run/systemd/system');
}

export function systemdHost(program: readonly string[]): Host {
  const layout = SYSTEM_LAYOUT;
  const restarts = (): number => Number(run('systemctl', 'show', '--value', '--property=NRestarts', UNIT));
  let restartsAtStart = 0;
  const resume = (): void => {
    run('systemctl', 'start', '--no-block', UNIT);
    restartsAtStart = restarts();
  };
  return {
    layout,
    program,
    isManaged: true,
    logHint: 'see `journalctl -u quorate`',
    serviceUser,
    checkPaths: (backupDir) => {
      const paths = [...program, backupDir ?? ''].filter((word) => isAbsolute(word));
      const hidden = [...paths, ...paths.map(realPathOf)].find(isHiddenFromService);
      if (hidden !== undefined)
        throw new Error(`the service cannot see ${hidden}: use a folder such as /opt/quorate or /mnt/backup/quorate`);
    },
    installService: (backupDir) => {
      ensureUnit(UNIT, MEMBER_UNIT);
      const dropIn = memberDropIn(
        [...program, `--config-file=${layout.configFile}`],
        layout.environmentFile,
        backupDir,
        variablesOf(program, process.env),
      );
      replaceFile(join(UNIT_DIR, `${UNIT}.d`, 'cluster.conf'), dropIn, PUBLIC);
      run('systemctl', 'daemon-reload');
    },
    installRenewalTimer: () => {
      ensureUnit('quorate-certs.service', renewalUnit(program));
      ensureUnit(TIMER, RENEWAL_TIMER);
      run('systemctl', 'daemon-reload');
      run('systemctl', 'enable', '--now', TIMER);
    },
    start: () => {
      run('systemctl', 'enable', UNIT);
      resume();
    },
    stop: () => {
      if (attempt('systemctl', 'cat', UNIT) !== undefined) run('systemctl', 'disable', '--now', UNIT);
      return Promise.resolve();
    },
    pause: () => Promise.resolve(void run('systemctl', 'stop', UNIT)),
    resume,
    hasAddress,
    isRunning,
    isFailing: () => restarts() >= restartsAtStart + RESTARTS_MAX,
    isClockSynchronized: () => {
      const value = attempt('timedatectl', 'show', '--value', '--property=NTPSynchronized');
      return value === undefined ? undefined : value === 'yes';
    },
  };
}

/** Keeps a unit that the operator has installed or edited. */
function ensureUnit(name: string, text: string): void {
  if (!existsSync(join(UNIT_DIR, name))) writeFile(join(UNIT_DIR, name), text, PUBLIC);
}

function serviceUser(): Owner {
  if (attempt('id', '-u', SERVICE_USER) === undefined) {
    const id = attempt('getent', 'passwd', SERVICE_UID) === undefined ? `--uid=${SERVICE_UID}` : '--system';
    run('useradd', id, '--user-group', '--no-create-home', '--shell=/usr/sbin/nologin', SERVICE_USER);
  }
  return { uid: Number(run('id', '-u', SERVICE_USER)), gid: Number(run('id', '-g', SERVICE_USER)) };
}

function run(command: string, ...args: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`\`${command} ${args.join(' ')}\` failed: ${error?.message ?? stderr.trim()}`);
  return stdout.trim();
}

/** undefined if the command fails. */
function attempt(command: string, ...args: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync(command, args, { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}
