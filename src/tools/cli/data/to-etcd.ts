/** `quorate to-etcd`: converts a stopped member's data directory to etcd's layout, and says which servers start on it. */
import type { CommandModule } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import { minorOf, shortVersion, storageVersionOf } from '#core/membership/versions.ts';
import type { ConvertedDirectory, DirectoryAccess, DirectoryPaths } from '#core/ports/directory-access.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import type { Output } from '../subcommands.ts';
import { guarded } from './command-parts.ts';
import { DIRECTORY_OPTIONS, directoryOf } from './directory-options.ts';

/** The oldest etcd that quorate supports. */
const OLDEST_ETCD = '3.5.0';

/** `ended` receives the exit code. */
export function toEtcdCommand(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule {
  const convert = async ({ dataDir, walDir }: DirectoryPaths): Promise<string> => {
    const directories = await access();
    const progress = await startProgress('Converting');
    const converted = await directories
      .convertToEtcd({ dataDir, walDir, onProgress: (share) => progress.update(share) })
      .finally(() => progress.stop());
    for (const warning of converted.warnings) output.error(`Warning: ${warning}`);
    return resultText(dataDir, converted);
  };
  return {
    command: 'to-etcd [path]',
    describe: COMMANDS['to-etcd'].description,
    builder: (yargs) => yargs.options(DIRECTORY_OPTIONS).strict(),
    handler: async (args) => ended(await guarded(output, () => convert(directoryOf(args)))),
  };
}

function resultText(dataDir: string, { isChanged, clusterVersion }: ConvertedDirectory): string {
  if (!isChanged) return `${dataDir} already has etcd's layout.`;
  // etcd exits if the cluster version, or the storage version that follows it, is higher than its own.
  const version = storageVersionOf(clusterVersion) ?? OLDEST_ETCD;
  const lines = [
    `Converted ${dataDir} to etcd's layout.`,
    `etcd ${shortVersion(version)} or newer can start on it, and so can this release of quorate.`,
  ];
  if (minorOf(version) > minorOf(OLDEST_ETCD)) {
    lines.push(
      `An older etcd refuses it, because the cluster version is ${shortVersion(version)}. To use one, start quorate again, ` +
        'lower the version with `etcdctl downgrade enable`, and repeat this command.',
    );
  }
  return lines.join('\n');
}
