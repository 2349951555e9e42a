/** A host without systemd or root: all files are in one folder, and the operator starts and stops the member. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '#core/base/thrown.ts';
import { lockIdle } from '#member/offline/idle-directory.ts';
import { hasData } from './files.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { layoutOf, type Host } from './host.ts';
import { hasAddress, isRunning } from './local-machine.ts';
import type { Reporter } from './steps.ts';

/** A member that was removed from its cluster exits by itself. */
const EXIT_WAIT_MS = 15_000;

export function folderHost(dir: string, program: readonly string[], report: Reporter): Host {
  const layout = layoutOf(dir, join(dir, 'data'));
  const commandOf = (...words: string[]): string => [...program, ...words].map(shellWord).join(' ');
  const start = (): void => {
    const variables = existsSync(layout.environmentFile) ? `set -a; . ${shellWord(layout.environmentFile)}; ` : '';
    report.note(`Start the member, unless it runs: ${variables}${commandOf(`--config-file=${layout.configFile}`)}`);
  };
  const stop = (dataDir: string): Promise<void> => awaitExit(dataDir, report);
  return {
    layout,
    program,
    isManaged: false,
    logHint: "read the member's log",
    serviceUser: () => undefined,
    installRenewalTimer: () =>
      report.note(
        `No timer renews the certificates. Run daily: ${commandOf('certs', 'renew', '--if-due', '--dir', dir)}`,
      ),
    start,
    stop,
    pause: stop,
    resume: start,
    hasAddress,
    isRunning,
    isFailing: () => false,
  };
}

async function awaitExit(dataDir: string, report: Reporter): Promise<void> {
  const deadlineMs = performance.now() + EXIT_WAIT_MS;
  for (let attempt = 0; hasData(dataDir); attempt++) {
    try {
      return lockIdle({ dataDir, walDir: '' }, 'stop the member, and run this command again').release();
    } catch (error) {
      if (performance.now() > deadlineMs) throw new Error(messageOf(error), { cause: error });
      if (attempt === 0) report.note('Stop the member, unless it exits by itself.');
      await sleep(200);
    }
  }
}
