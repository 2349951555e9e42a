/** How the commands read and change the settings of a member in a static pod. Other members have a configuration file. */
import type { CommandLine } from '#adapters/config/command-line.ts';

/** Keys of a configuration file, or a pod's flags, with their values. */
export type Options = Readonly<Record<string, unknown>>;
export type Environment = Readonly<Record<string, string>>;
export type CheckedConfig = Extract<CommandLine, { kind: 'run' }>;

/** The texts of the configuration file and of the environment file; for a pod, of the manifest and of the credentials. */
export interface ConfigFiles {
  readonly config: string;
  readonly environment: string;
}

export interface PodSettings {
  /** Throws unless the server accepts the manifest's flags. */
  check(manifest: string): CheckedConfig;
  flags(manifest: string): Options;
  /** Translates the keys of a configuration file. null stays null. */
  asFlags(options: Options): Options;
  /** The variables that the backup gets. */
  environment(): Environment;
  /** Changes only what differs. Without `environment`, the variables stay. */
  render(flags: Options, environment?: Environment): ConfigFiles;
  /** The kubelet replaces a running pod whose manifest changes. */
  write(files: ConfigFiles): void;
}
