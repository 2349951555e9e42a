/** Checks the backup's destination as the service's user and with only the unit's variables: root's own access proves nothing. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { redactUrl } from '#core/base/redact-url.ts';
import { clusterTagOf, generationTag, parseGeneration, type GenerationName } from '#adapters/backup/names.ts';
import { makeDirectory } from './files.ts';
import { backupUrlOf, type SettingsChoice } from './settings.ts';
import { Refusal, type Context } from './steps.ts';
import { labelOf, type ClusterView } from './view.ts';

const OUTPUT_BYTES_MAX = 256 * 1024 ** 2;

export interface ListedSnapshot {
  readonly generation: GenerationName;
  readonly timeMs: number;
}

export function backupDirOf(settings: SettingsChoice): string | undefined {
  const url = backupUrlOf(settings);
  return url?.startsWith('file:') === true ? fileURLToPath(url) : undefined;
}

export function probeDestination(context: Context, settings: SettingsChoice): void {
  const user = context.host.serviceUser();
  const dir = backupDirOf(settings);
  try {
    // A missing parent usually is an unmounted volume.
    if (dir !== undefined && existsSync(dirname(dir))) makeDirectory(dir, 0o700, user);
  } catch {
    // A file server may deny root what it allows the service. The probe decides.
  }
  if (settings.environment?.['AWS_SESSION_TOKEN'] !== undefined)
    context.report.warn('AWS_SESSION_TOKEN will expire, and the backup will then fail');
  const { problem } = runBackups(context, settings, '--probe');
  if (problem !== undefined) throw new Error(`the member's user cannot write the backup: ${problem}`);
}

export function listDestination(context: Context, settings: SettingsChoice): ListedSnapshot[] {
  const { out, problem } = runBackups(context, settings, '--write-out=json');
  if (problem?.includes('no backup found') === true) return [];
  if (problem !== undefined) throw new Error(`the member's user cannot list the backup: ${problem}`);
  return (JSON.parse(out) as { generation: string; from: string }[]).flatMap((line) => {
    const generation = parseGeneration(line.generation);
    return generation === undefined ? [] : { generation, timeMs: Date.parse(line.from) };
  });
}

export function isOfCluster({ generation }: ListedSnapshot, clusterId: string): boolean {
  return clusterTagOf(generation) === generationTag(BigInt(`0x${clusterId}`), '');
}

/**
 * Equal URLs prove nothing, because a mount point is a folder without its volume too. So the destination must hold the
 * writer's last snapshot, or a later one. Returns false if the cluster has written none to look for.
 */
export function requireSharedBackup(
  view: ClusterView,
  settings: SettingsChoice,
  listed: readonly ListedSnapshot[],
): boolean {
  const writer = view.members.find(({ state }) => state?.isLeader === true && state.backupSnapshotMs !== undefined);
  const writtenMs = writer?.state?.backupSnapshotMs ?? 0;
  const found = listed.findLast(
    (each) => each.timeMs === writtenMs || (each.timeMs > writtenMs && isOfCluster(each, view.clusterId)),
  );
  if (found === undefined && writer !== undefined) {
    throw new Refusal(
      `${redactUrl(backupUrlOf(settings) ?? '')} lacks the backup that ${labelOf(writer)} writes: ` +
        "check that its volume is mounted on both machines, or give that member's --backup-to",
    );
  }
  if (found !== undefined && found.generation.key !== 'plain' && settings.backupKey === undefined)
    throw new Refusal("the cluster's backup is encrypted: give --backup-key-file, or a new invitation");
  return found !== undefined;
}

function runBackups({ host }: Context, settings: SettingsChoice, option: string): { out: string; problem?: string } {
  const [command, ...args] = [...host.program, 'backups', backupUrlOf(settings) ?? '', option];
  const env = { PATH: process.env['PATH'], ...settings.environment };
  const options = { ...host.serviceUser(), env, cwd: '/', encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX } as const;
  const { status, stdout: out, stderr, error } = spawnSync(command, args, options);
  return status === 0 ? { out } : { out, problem: error?.message ?? stderr.trim().replace(/^Error: /, '') };
}
