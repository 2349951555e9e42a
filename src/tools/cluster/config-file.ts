/** Writes and reads the member's ordinary configuration file. */
import { isDeepStrictEqual } from 'node:util';
import { stringify } from 'yaml';
import { safeText } from '#core/base/key-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import { initialClusterEntries } from '#core/membership/peer-urls.ts';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { parseConfigFile, parseYaml } from '#adapters/config/config-file.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { environmentText, parseEnvironment } from './environment-file.ts';
import { PUBLIC, readText, replaceFile, SECRET } from './files.ts';
import { pairOf, type Host, type Layout, type Role } from './host.ts';
import { clientUrlOf, hostAndPort, listenHostOf, peerUrlOf, urlOf, type Machine } from './machine.ts';
import type { CheckedConfig, ConfigFiles, Options, SettingsStore } from './settings-store.ts';
import type { ListedMember } from './view.ts';

export type { CheckedConfig, Options };

/** As in deploy/systemd/quorate.yaml. */
export const DEFAULT_OPTIONS: Options = {
  'quota-backend-bytes': 8 * 1024 ** 3,
  'auto-compaction-mode': 'periodic',
  'auto-compaction-retention': '8h',
  'watch-progress-notify-interval': 5_000_000_000,
};

/** By themselves, members require that certificate usage only under a CA that the commands created. `rotate-ca` may bring another. */
export const NEW_CLUSTER_OPTIONS: Options = {
  ...DEFAULT_OPTIONS,
  'peer-cert-usage': 'server',
  'early-compaction': true,
};

const ADDRESS_KEY = /^(?:listen-|advertise-client-urls$|initial-advertise-peer-urls$)/;
/** These describe one member, or could make it begin a cluster of its own. */
const OWN_KEY =
  /^(?:name$|data-dir$|wal-dir$|backup-key-file$|initial-cluster|force-new-cluster|discovery|restore-|bootstrap-)/;
const TLS_FILE_KEY = /^(?:(?:client-)?(?:cert|key)-file|trusted-ca-file|auto-tls)$/;

/** The member that this machine's configuration file describes. */
export interface Installed {
  readonly machine: Omit<Machine, 'extraNames'>;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly config: ServerConfig;
  readonly options: Options;
}

export function storeOf(layout: Layout): SettingsStore {
  return layout.pod ?? fileStore(layout);
}

export function storedFiles({ configFile, environmentFile }: Layout): ConfigFiles {
  return { config: readText(configFile) ?? '', environment: readText(environmentFile) ?? '' };
}

function fileStore(layout: Layout): SettingsStore {
  const { configFile, environmentFile } = layout;
  return {
    check: (text) => checkConfig(configFile, text),
    options: (text) => parseOptions(configFile, text),
    translate: (options) => options,
    environment: () => parseEnvironment(environmentFile, readText(environmentFile) ?? ''),
    render: (options, environment) => {
      const old = storedFiles(layout);
      const before = parseOptions(configFile, old.config);
      const isSame = unmetKeys(options, before).length + unmetKeys(before, options).length === 0;
      return {
        config: isSame ? old.config : optionsText(options),
        environment: environment === undefined ? old.environment : environmentText(environment),
      };
    },
    write: ({ config, environment }) => {
      if (environment !== (readText(environmentFile) ?? '')) replaceFile(environmentFile, environment, SECRET);
      replaceFile(configFile, config, PUBLIC);
    },
  };
}

export function readInstalled(layout: Layout): Installed | undefined {
  const text = readText(layout.configFile);
  if (text === undefined) return undefined;
  const store = storeOf(layout);
  const { config } = store.check(text);
  const clientUrl = config.advertiseClientUrls[0]?.text ?? '';
  const peerUrl = config.initialAdvertisePeerUrls[0]?.text ?? '';
  const machine = { name: config.name, address: hostAndPort(peerUrl).host, port: hostAndPort(clientUrl).port };
  return { machine, clientUrl, peerUrl, config, options: store.options(text) };
}

export function requireInstalled(layout: Layout): Installed {
  const installed = readInstalled(layout);
  if (installed !== undefined) return installed;
  throw new Error(`no member is set up in ${layout.configDir}: run this command as root on a member, or give --dir`);
}

export function parseOptions(path: string, text: string): Options {
  // An invitation is JSON, which has no bigint.
  const asNumber = (_key: string, value: unknown): unknown => (typeof value === 'bigint' ? Number(value) : value);
  const options: unknown = JSON.parse(JSON.stringify(parseYaml(path, text) ?? {}, asNumber));
  if (typeof options !== 'object' || Array.isArray(options)) throw new Error(`${path} must hold keys with values`);
  // The server matches keys in any case.
  return Object.fromEntries(Object.entries(options as Options).map(([key, value]) => [key.toLowerCase(), value]));
}

/** Parses the operator's settings, and checks each shared value. An error names `source`, such as `--settings FILE`. */
export function parseGivenOptions(source: string, text: string): Options {
  try {
    const options = parseOptions(source, text);
    parseConfigFile(source, optionsText(sharedOptions(options)));
    return options;
  } catch (error) {
    throw new Error(messageOf(error).replace('--config-file ', ''), { cause: error });
  }
}

export function optionsText(options: Options): string {
  return stringify(options, { lineWidth: 0, version: '1.1' });
}

/** The server's warnings about a configuration, such as those of keys that it ignores. */
export function warningLines({ warnings }: CheckedConfig): string[] {
  return warnings.map(({ message, fields: { path: _path, ...fields } }) =>
    safeText([message, ...Object.values(fields).map(String)].join(': ')),
  );
}

/** `over` wins, key by key, also within a section. */
export function mergeOptions(over: Options, base: Options): Options {
  const merged = Object.entries(over).map(([key, value]): [string, unknown] => {
    const other = base[key];
    return [key, isSection(value) && isSection(other) ? mergeOptions(value, other) : value];
  });
  return { ...base, ...Object.fromEntries(merged) };
}

/** The values that are set, with the keys of a section as `section.key`. */
export function flatOptions(options: Options, prefix = ''): Map<string, unknown> {
  return new Map(
    Object.entries(options).flatMap(([key, value]): [string, unknown][] => {
      if (isSection(value)) return [...flatOptions(value, `${prefix}${key}.`)];
      return value === null || value === undefined ? [] : [[prefix + key, value]];
    }),
  );
}

/** The keys that `wanted` sets, and that have another value in `actual`. */
export function unmetKeys(wanted: Options, actual: Options): string[] {
  const found = flatOptions(actual);
  return [...flatOptions(wanted)].flatMap(([key, value]) =>
    isDeepStrictEqual(value, found.get(key) ?? '') ? [] : key,
  );
}

/** null asks for a setting's removal. A section goes with its last key. */
export function withoutNulls(options: Options): Options {
  const entries = Object.entries(options)
    .filter(([, value]) => (isSection(value) ? flatOptions(value).size > 0 : value !== null))
    .map(([key, value]) => [key, isSection(value) ? withoutNulls(value) : value] as const);
  return Object.fromEntries(entries);
}

function isSection(value: unknown): value is Options {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** The options that all members of a cluster have in common. */
export function sharedOptions(options: Options): Options {
  return only(options, (key) => !ADDRESS_KEY.test(key) && !OWN_KEY.test(key));
}

export interface MemberConfig {
  readonly machine: Machine;
  readonly dataDir: string;
  readonly walDir?: string;
  readonly options: Options;
  readonly hasBackupKey: boolean;
  readonly others: readonly ListedMember[];
  readonly installed: Installed | undefined;
}

/** Throws unless the server accepts the result. */
export function configText({ layout, isManaged }: Host, member: MemberConfig): string {
  const { machine, installed, others } = member;
  if (layout.pod !== undefined)
    return layout.pod.render({ ...installed?.options, ...clusterOptions(machine, others) }).config;
  const options = sharedOptions(member.options);
  const peerUrl = peerUrlOf(machine);
  const keepsAddresses = installed?.peerUrl === peerUrl && installed.clientUrl === clientUrlOf(machine);
  const tls = (section: string, role: Role): Options => ({
    [section]: {
      ...only((options[section] ?? {}) as Options, (key) => !TLS_FILE_KEY.test(key)),
      'cert-file': pairOf(layout, role).cert,
      'key-file': pairOf(layout, role).key,
      'client-cert-auth': true,
      'trusted-ca-file': layout.caCertificates,
    },
  });
  const all = {
    name: machine.name,
    'data-dir': member.dataDir,
    ...(member.walDir ? { 'wal-dir': member.walDir } : {}),
    ...(keepsAddresses ? only(installed.options, (key) => ADDRESS_KEY.test(key)) : addresses(machine, isManaged)),
    ...clusterOptions(machine, others),
    ...options,
    ...(member.hasBackupKey && { 'backup-key-file': layout.backupKey }),
    ...tls('client-transport-security', 'server'),
    ...tls('peer-transport-security', 'peer'),
  };
  const text = optionsText(all);
  checkConfig(layout.configFile, text);
  return text;
}

function clusterOptions(machine: Machine, others: readonly ListedMember[]): Options {
  const peers = others.flatMap(({ id, name, peerUrls }) => initialClusterEntries(id, name, peerUrls));
  return {
    'initial-cluster': [...peers, `${machine.name}=${peerUrlOf(machine)}`].join(','),
    // From the first start on, so that a member that loses its disk never bootstraps an empty cluster.
    'initial-cluster-state': 'existing',
  };
}

function addresses(machine: Machine, withLoopback: boolean): Options {
  const host = listenHostOf(machine);
  const hosts = withLoopback && !['0.0.0.0', '127.0.0.1', 'localhost'].includes(host) ? [host, '127.0.0.1'] : [host];
  return {
    'listen-client-urls': hosts.map((each) => urlOf(each, machine.port)).join(','),
    'advertise-client-urls': clientUrlOf(machine),
    'listen-peer-urls': urlOf(host, machine.port + 1),
    'initial-advertise-peer-urls': peerUrlOf(machine),
    'listen-metrics-urls': hosts.map((each) => urlOf(each, machine.port + 2, 'http')).join(','),
  };
}

/** Throws unless the server accepts the text. */
export function checkConfig(path: string, text: string): CheckedConfig {
  const hasWal = (): boolean => true;
  const command = parseCommandLine([`--config-file=${path}`], {}, () => text, hasWal);
  if (command.kind === 'run') return command;
  throw new Error(`the member's settings are invalid: ${command.kind === 'error' ? command.line : command.text}`);
}

function only(options: Options, keeps: (key: string) => boolean): Options {
  return Object.fromEntries(Object.entries(options).filter(([key]) => keeps(key)));
}
