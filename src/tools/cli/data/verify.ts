/** `quorate verify`: checks a stopped member's database and WAL. */
import type { CommandModule } from 'yargs';
import { COMMANDS } from '#adapters/config/commands.ts';
import type { DirectoryAccess, DirectoryPaths } from '#core/ports/directory-access.ts';
import { startProgress } from '#adapters/platform/progress.ts';
import type { Output } from '../subcommands.ts';
import { guarded } from './command-parts.ts';
import { DIRECTORY_OPTIONS, directoryOf } from './directory-options.ts';

/** `ended` receives the exit code. */
export function verifyCommand(
  output: Output,
  access: () => Promise<DirectoryAccess>,
  ended: (exitCode: number) => void,
): CommandModule {
  const verify = async ({ dataDir, walDir }: DirectoryPaths): Promise<string> => {
    const directories = await access();
    const progress = await startProgress('Verifying');
    const faults = await directories
      .verifyDirectory({ dataDir, walDir }, (share) => progress.update(share))
      .finally(() => progress.stop());
    if (faults.length > 0) throw new Error(faults.join('; '));
    return `The database and the WAL of ${dataDir} are intact.`;
  };
  return {
    command: 'verify [path]',
    describe: COMMANDS.verify.description,
    builder: (yargs) => yargs.options(DIRECTORY_OPTIONS).strict(),
    handler: async (args) => ended(await guarded(output, () => verify(directoryOf(args)))),
  };
}
