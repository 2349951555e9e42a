/**
 * `init`: the first member of a new cluster.
 *
 * The command bootstraps the data directory itself, once. The server never runs with `initial-cluster-state: new`.
 */
import { randomUUID } from 'node:crypto';
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import { hasData } from './files.ts';
import { requireOriginal } from './identity.ts';
import { clientUrlOf, peerUrlOf } from './machine.ts';
import { requireOtherCopy } from './own-member.ts';
import { checkDiskSpace, checkNotDialed, checkPorts, warnOfSmallVolume } from './preflight.ts';
import { listGenerations } from './read-backup.ts';
import { readRecord, writeRecord } from './record.ts';
import { backupUrlOf } from './settings.ts';
import type { Setup } from './setup.ts';
import { checkStaging } from './staging.ts';
import { briefly, observeQuorum, retry, runSteps, type Step } from './steps.ts';
import { hasLog } from './wal-directory.ts';

/** Creates the data directory of a cluster with one member. */
export type Bootstrap = (dataDir: string, name: string, peerUrl: string, token: string) => Promise<void>;

export async function init(setup: Setup, bootstrap: Bootstrap): Promise<void> {
  const { context, machine, dataDir } = setup;
  const { host } = context;
  const recordBootstrap = (): void => writeRecord(host.layout, { operation: 'init', isBootstrapped: true });
  const start: Step = {
    name: 'Start the member',
    run: async () => {
      // An earlier run may have ended between the rename and its record.
      recordBootstrap();
      host.start();
      if (host.isManaged) await setup.awaitServing();
    },
  };
  await requireOtherCopy(context, setup.installed);
  if (checkMachine(setup)) {
    const intent = `The cluster exists already. ${host.layout.configFile} stays as it is.`;
    await requireOriginal(host, setup.installed);
    const confirm = { name: 'Check that the member serves', run: () => requireServing(setup) };
    return runSteps(context, intent, [readRecord(host.layout)?.operation === 'init' ? start : confirm]);
  }
  await checkPorts(context, machine);
  checkDiskSpace(dataDir, 0);
  warnOfSmallVolume(context, dataDir, setup.planned.config.quotaBytes);
  checkStaging(setup);
  await checkNotDialed(machine);
  return runSteps(context, `Creating a cluster with the member ${machine.name} at ${clientUrlOf(machine)}.`, [
    ...setup.backupSteps(() => checkNewBackup(setup)),
    ...setup.walSteps(),
    ...setup.certificateSteps(),
    {
      name: 'Write the configuration',
      run: () => {
        writeRecord(host.layout, { operation: 'init' });
        setup.writeConfiguration([]);
      },
    },
    {
      name: 'Create the data directory',
      run: () =>
        setup.withStaging(async (staging) => {
          await bootstrap(staging.dir, machine.name, peerUrlOf(machine), randomUUID());
          staging.install();
          recordBootstrap();
        }),
    },
    start,
  ]);
}

/** A member that another command has set up is not started, because its cluster may have been replaced. */
async function requireServing({ context, machine }: Setup): Promise<void> {
  try {
    await retry(briefly(context), () => observeQuorum(context.connect(), [clientUrlOf(machine)]));
  } catch (error) {
    throw new Error(
      `this machine has the member ${machine.name}, which does not serve (${messageOf(error)}): see \`quorate members\``,
      { cause: error },
    );
  }
}

/** Returns whether the machine has this member already. */
function checkMachine({ context, machine, installed, dataDir, walDir }: Setup): boolean {
  const { layout } = context.host;
  const record = readRecord(layout);
  const hasBegun = record?.operation === 'init';
  if (hasLog({ dataDir, walDir })) {
    const isSame = installed?.machine.name === machine.name && installed.peerUrl === peerUrlOf(machine);
    if (isSame && record?.operation !== 'leave') return true;
  } else if (hasBegun ? record.isBootstrapped === true : record !== undefined && 'isDone' in record && record.isDone) {
    throw new Error(
      `this machine's member has lost ${dataDir}: ` +
        'use `quorate join --replace` if its cluster still serves, and otherwise `quorate recover`',
    );
  } else if (!hasData(dataDir) && (hasBegun || installed === undefined)) return false;
  throw new Error(
    `this machine already has another member: to begin a new cluster, stop it and move ${layout.configDir} and ${dataDir} away`,
  );
}

/** An empty cluster would become the newest state of an existing backup. */
async function checkNewBackup({ settings }: Setup): Promise<void> {
  const url = backupUrlOf(settings) ?? '';
  if ((await listGenerations(url)).length === 0) return;
  throw new Error(`${redactUrl(url)} holds a backup: restore it with \`quorate recover\`, or give another --backup-to`);
}
