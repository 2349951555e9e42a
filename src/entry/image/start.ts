/**
 * The entry point of the container image (docs/containers.md). It turns settings that were written for etcd's or
 * Bitnami's image into the server's configuration, so that the server knows neither.
 *
 * Invariants: it deletes nothing, and every refusal precedes the conversion of etcd's data.
 */
import { messageOf } from '#core/base/thrown.ts';
import type { CommandLine } from '#adapters/config/command-line.ts';
import { ConfigError } from '#adapters/config/config-error.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { restartProcess } from '#adapters/platform/end-process.ts';
import { setCarriedContent } from '#adapters/platform/given-files.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DataDirectory, type DirectoryState } from '#member/bootstrap/directory/data-directory.ts';
import { PASSWORD } from './bitnami.ts';
import { thisContainer } from './container.ts';
import { becomeOwner } from './owner.ts';
import { type Parse, planDropIn, planOtherTarget } from './plan.ts';

/** `target`: the stage of the Dockerfile. */
export async function commandInImage(target: string, args: readonly string[], parse: Parse): Promise<CommandLine> {
  try {
    if (target === 'drop-in') return await dropInCommand(args, parse);
    return planOtherTarget(process.env, parse, thisContainer());
  } catch (error) {
    return { kind: 'error', line: messageOf(error), exitCode: error instanceof ConfigError ? error.exitCode : 1 };
  }
}

async function dropInCommand(args: readonly string[], parse: Parse): Promise<CommandLine> {
  const { command, env, isBitnami } = planDropIn(args, process.env, parse, thisContainer());
  if (command.kind !== 'run') return command;
  if (becomeOwner(command.config.dataDir, isBitnami)) {
    // The files behind the variables may be root's. So is /proc/self, until the next exec.
    process.env = { ...env };
    restartProcess(1);
  }
  return { ...command, config: await fitToPeers(withPassword(command.config, env[PASSWORD]), isBitnami) };
}

/** The password stays in memory, because the root file system may be read-only. */
function withPassword(config: ServerConfig, password: string | undefined): ServerConfig {
  if (!password) return config;
  const rootPasswordFile = `$${PASSWORD}`;
  setCarriedContent(rootPasswordFile, Buffer.from(password));
  return { ...config, auth: { ...config.auth, rootPasswordFile } };
}

/** Bitnami's scripts find out by themselves whether the cluster is new. */
async function fitToPeers(config: ServerConfig, isBitnami: boolean): Promise<ServerConfig> {
  if (!isBitnami || config.initialCluster.length < 2) return config;
  if (stateOf(new DataDirectory(new NodeFileSystem(), config))?.hasWal !== false) return config;
  const { askPeers, mustJoin } = await import('./peers.ts');
  return mustJoin(config.name, await askPeers(config)) ? { ...config, initialClusterState: 'existing' } : config;
}

function stateOf(directory: DataDirectory): DirectoryState | undefined {
  try {
    return directory.inspect();
  } catch {
    // The server retries, repairs or reports this.
    return undefined;
  }
}
