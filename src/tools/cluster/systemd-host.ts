/** A host with systemd, on which the command runs as root. The paths are those of deploy/systemd. */
import { existsSync, readdirSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { PUBLIC, readText, replaceFile, sync, writeFile } from './files.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { SYSTEM_LAYOUT, type Host, type Owner } from './host.ts';
import { hasAddress, isRunning } from './local-machine.ts';
import { realPathOf, variablesOf } from './program.ts';
import { attempt, run } from './run-tool.ts';
import { expectedServiceUser, findServiceUser, firstClosedTo, SERVICE_UID, SERVICE_USER } from './service-user.ts';
import { foldersDropIn, isHiddenFromService, MEMBER_UNIT, memberDropIn, RENEWAL_TIMER, renewalUnit } from './units.ts';

const UNIT_DIR = '/etc/systemd/system';
const UNIT = 'quorate.service';
const TIMER = 'quorate-certs.timer';
const RESTARTS_MAX = 3;

export function systemdHost(program: readonly string[]): Host {
  const layout = SYSTEM_LAYOUT;
  const restarts = (): number => Number(run('systemctl', ['show', '--value', '--property=NRestarts', UNIT]));
  const programPaths = program.filter((word) => isAbsolute(word)).flatMap((path) => [realPathOf(path), path]);
  let restartsAtStart = 0;
  const resume = (): void => {
    run('systemctl', ['start', '--no-block', UNIT]);
    restartsAtStart = restarts();
  };
  return {
    layout,
    program,
    isManaged: true,
    logHint: 'see `journalctl -u quorate`',
    serviceUser,
    unit: {
      checkPaths: (...dirs) => {
        const hidden = [...programPaths, ...dirs].find((path = '') => isHiddenFromService(path));
        if (hidden !== undefined)
          throw new Error(`the service cannot see ${hidden}: use a folder such as /opt/quorate or /mnt/backup/quorate`);
      },
      checkRights: (dirs) => checkRights([...programPaths, layout.pkiDir, ...dirs]),
      allowWrites,
      install: () => {
        ensureUnit(UNIT, MEMBER_UNIT);
        const dropIn = memberDropIn(
          [...program, `--config-file=${layout.configFile}`],
          layout.environmentFile,
          variablesOf(program, process.env),
        );
        replaceFile(join(UNIT_DIR, `${UNIT}.d`, 'cluster.conf'), dropIn, PUBLIC);
        run('systemctl', ['daemon-reload']);
      },
    },
    installRenewalTimer: () => {
      ensureUnit('quorate-certs.service', renewalUnit(program));
      ensureUnit(TIMER, RENEWAL_TIMER);
      run('systemctl', ['daemon-reload']);
      changeLinks('enable', '--now', TIMER);
    },
    start: () => {
      changeLinks('enable', UNIT);
      resume();
    },
    stop: () => {
      if (attempt('systemctl', ['cat', UNIT]) !== undefined) changeLinks('disable', '--now', UNIT);
      return Promise.resolve();
    },
    pause: () => Promise.resolve(void run('systemctl', ['stop', UNIT])),
    resume,
    hasAddress,
    isRunning,
    isFailing: () => restarts() >= restartsAtStart + RESTARTS_MAX,
    isClockSynchronized: () => {
      const value = attempt('timedatectl', ['show', '--value', '--property=NTPSynchronized']);
      return value === undefined ? undefined : value === 'yes';
    },
  };
}

/** systemctl does not sync the links that start a unit at boot, so a power cut could undo its change. */
function changeLinks(...args: readonly string[]): void {
  run('systemctl', args);
  for (const entry of readdirSync(UNIT_DIR, { withFileTypes: true }))
    if (entry.isDirectory() && /\.(?:wants|requires)$/.test(entry.name)) sync(join(UNIT_DIR, entry.name));
  sync(UNIT_DIR);
}

function checkRights(paths: readonly string[]): void {
  const closed = firstClosedTo(expectedServiceUser(), paths);
  if (closed === undefined) return;
  throw new Error(`the user ${SERVICE_USER} has no access to ${closed}: run \`chmod a+rX ${shellWord(closed)}\``);
}

function allowWrites(dirs: readonly string[]): boolean {
  // systemd applies it after cluster.conf, and before the operator's override.conf.
  const path = join(UNIT_DIR, `${UNIT}.d`, 'folders.conf');
  const isChanged = readText(path) !== foldersDropIn(dirs);
  replaceFile(path, foldersDropIn(dirs), PUBLIC);
  run('systemctl', ['daemon-reload']);
  return isChanged;
}

/** Keeps a unit that the operator has installed or edited. */
function ensureUnit(name: string, text: string): void {
  if (!existsSync(join(UNIT_DIR, name))) writeFile(join(UNIT_DIR, name), text, PUBLIC);
}

function serviceUser(): Owner {
  const found = findServiceUser();
  if (found !== undefined) return found;
  const id = attempt('getent', ['passwd', String(SERVICE_UID)]) === undefined ? `--uid=${SERVICE_UID}` : '--system';
  run('useradd', [id, '--user-group', '--no-create-home', '--shell=/usr/sbin/nologin', SERVICE_USER]);
  return { uid: Number(run('id', ['-u', SERVICE_USER])), gid: Number(run('id', ['-g', SERVICE_USER])) };
}
