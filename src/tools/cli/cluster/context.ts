/** Turns a command's arguments into the host, the connection, the machine and the settings that it works with. */
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { buffer as readStream } from 'node:stream/consumers';
import { codeOf } from '#core/base/thrown.ts';
import { assignedOptions, type Assignment } from '../../cluster/assignments.ts';
import { mergeOptions, parseGivenOptions } from '../../cluster/config-file.ts';
import { lockDirectory, readBytes, SECRET, textOf, writeFile } from '../../cluster/files.ts';
import { folderHost } from '../../cluster/folder-host.ts';
import { pairOf, type Host } from '../../cluster/host.ts';
import { locateCluster, type ClusterAddress } from '../../cluster/identity.ts';
import type { Given } from '../../cluster/inputs.ts';
import { parseInvitation, type Invitation } from '../../cluster/invitation.ts';
import { kubeadmHost } from '../../cluster/kubeadm/host.ts';
import { checkAddress, type MachineChoice } from '../../cluster/machine.ts';
import { programOf } from '../../cluster/program.ts';
import type { Context, Reporter } from '../../cluster/steps.ts';
import { hasSystemd } from '../../cluster/service-user.ts';
import { systemdHost } from '../../cluster/systemd-host.ts';
import type { Credentials } from '../../cluster/view.ts';
import { connectionSettings, type ConnectionSettings } from '../client/options.ts';
import { BadArguments, milliseconds, text, valueOf, type Args } from '../data/command-parts.ts';
import type { Output } from '../output.ts';
import { temporaryDirectory } from '../temporary-files.ts';
import { ClusterClient } from './cluster-client.ts';
import { kubeadmNodeFor } from './kubeadm-node.ts';
import { listenersOf } from './listeners.ts';

const REQUEST_TIMEOUT_MS = 5000;

/** What a command prints on stdout. Its progress goes to stderr. */
export interface Outcome {
  readonly lines: readonly string[];
  readonly json: object;
  readonly exitCode?: number;
}

/** `command` is its last word, such as `join` or `renew`. */
export async function withContext<T>(
  command: string,
  args: Args,
  output: Output,
  body: (context: Context) => Promise<T>,
): Promise<T> {
  const report: Reporter = {
    say: (line) => output.error(line),
    note: (line) => output.error(`      ${line}`),
    warn: (line) => output.error(`Warning: ${line}`),
  };
  const timeoutMs = 'timeout' in args ? milliseconds(args, 'timeout') : 0;
  const host = await hostOf(command, args, report, timeoutMs);
  let temporary: ReturnType<typeof temporaryDirectory> | undefined;
  // The connection layer takes files.
  const asFiles = ({ ca, cert, key }: Credentials): Partial<ConnectionSettings> => {
    const { path: parent } = (temporary ??= temporaryDirectory('credentials'));
    const fileOf = (content: string): string => {
      const path = join(parent, randomUUID());
      writeFile(path, content, SECRET);
      return path;
    };
    return { cacert: fileOf(ca), cert: fileOf(cert), key: fileOf(key) };
  };
  const connect = (credentials?: Credentials): ClusterClient => {
    const { layout } = host;
    const settings = { ...ownConnection(args, host), ...(credentials && asFiles(credentials)) };
    const listeners = listenersOf(layout);
    // Other credentials may be for a CA that the member's own pair does not belong to.
    const usesOwnPairs = layout.certificates.isExternal || settings.cert === pairOf(layout, 'client').cert;
    return new ClusterClient(settings, usesOwnPairs ? listeners : { ...listeners, peer: undefined });
  };
  try {
    return await body({ host, report, connect, timeoutMs });
  } finally {
    temporary?.remove();
  }
}

async function hostOf(command: string, args: Args, report: Reporter, timeoutMs: number): Promise<Host> {
  const dir = optional(args, 'dir');
  const node = await kubeadmNodeFor(command, args, dir);
  if (node !== undefined) return kubeadmHost(node, programOf(process), timeoutMs);
  if (dir === undefined && hasSystemd()) return systemdHost(programOf(process));
  return folderHost(resolve(dir ?? join(homedir(), '.quorate')), programOf(process), report);
}

/** Keeps other commands from changing this machine meanwhile. */
export async function locked<T>({ host }: Context, body: () => Promise<T>): Promise<T> {
  const release = lockDirectory(host.layout.configDir);
  try {
    return await body();
  } finally {
    release();
  }
}

/** ETCDCTL_ variables are not read: they may be meant for another cluster than this machine's. */
export function ownConnection(args: Args, { layout }: Host): ConnectionSettings {
  const own = existsSync(layout.configFile) && { cacert: layout.caCertificates, ...pairOf(layout, 'client') };
  const settings = connectionSettings({ ...own, ...args }, {});
  return { ...settings, commandTimeoutMs: settings.commandTimeoutMs || REQUEST_TIMEOUT_MS };
}

export function givenEndpoints(args: Args): readonly string[] {
  return 'endpoints' in args ? connectionSettings(args, {}).endpoints : [];
}

/** For a command that need not concern this machine's member. */
export async function anyCluster(context: Context, args: Args): Promise<ClusterAddress> {
  const cluster = 'endpoints' in args ? { endpoints: givenEndpoints(args) } : await locateCluster(context);
  if (cluster.endpoints.length > 0) return cluster;
  const { configDir } = context.host.layout;
  throw new Error(`no member is set up in ${configDir}: run this as root on a member, or give --endpoints`);
}

/** An empty value usually comes from an unset shell variable, and must not select a default. */
export function optional(args: Args, name: string): string | undefined {
  if (args[name] === undefined) return undefined;
  if (text(args, name) === '') throw new BadArguments(`--${name} is empty`);
  return text(args, name);
}

export function listOf(args: Args, name: string): string[] {
  return [args[name] ?? []]
    .flat()
    .map(String)
    .flatMap((each) => each.split(','))
    .map((item) => item.trim())
    .filter(Boolean);
}

export function givenMachine(args: Args): MachineChoice {
  return {
    name: optional(args, 'name'),
    address: optional(args, 'address'),
    port: valueOf(args, 'port') as number | undefined,
    extraNames: 'san' in args ? listOf(args, 'san') : undefined,
  };
}

export function givenSettings(args: Args): Given {
  const read = (name: string): Buffer | undefined => {
    const path = optional(args, name);
    return path === undefined ? undefined : readFileSync(path);
  };
  const readAsText = (name: string): string | undefined => {
    const bytes = read(name);
    return bytes && textOf(text(args, name), bytes);
  };
  const settings = readAsText('settings') ?? '';
  if (settings.includes('PRIVATE KEY-----'))
    throw new BadArguments('--settings holds a private key, and all users can read the configuration file');
  const backupUrl = optional(args, 'backup-to');
  const fromFile = parseGivenOptions(`--settings ${text(args, 'settings')}`, settings);
  const assigned = [args['set'] ?? []].flat().map(String).map(parseAssignment);
  const { 'backup-key-file': named, ...options } = mergeOptions(assignedOptions(assigned), fromFile);
  const keyFile = typeof named === 'string' && named !== '' ? named : undefined;
  const backupKey = read('backup-key-file') ?? (keyFile === undefined ? undefined : readBytes(keyFile));
  return {
    caCertificates: readAsText('cacert'),
    caKey: readAsText('ca-key'),
    options: { ...options, ...(backupUrl !== undefined && { 'backup-to': backupUrl }) },
    extraNames: listOf(args, 'san').map(checkAddress),
    backupKey: backupKey?.toString('base64'),
    missingKeyFile: backupKey === undefined ? keyFile : undefined,
    removesKey: named !== undefined && keyFile === undefined,
    storesCredentials: args['store-credentials'] === true,
    environment: process.env as Record<string, string>,
  };
}

function parseAssignment(assignment: string): Assignment {
  const [, key, value = ''] = /^([\w.-]+)=(.+)$/.exec(assignment) ?? [];
  if (key === undefined) throw new BadArguments('--set takes KEY=VALUE; the value null removes a setting');
  return [key, value];
}

/** `-` is standard input. */
export async function readInvitation(path: string): Promise<Invitation> {
  let content: Buffer;
  try {
    content = path === '-' ? await readStream(process.stdin) : readFileSync(path);
  } catch (error) {
    // The argument is not quoted, because it may be the invitation itself.
    // oxlint-disable-next-line preserve-caught-error -- The cause quotes it too.
    throw new Error(`cannot read the invitation (${String(codeOf(error))}): give a file, or - for standard input`);
  }
  return parseInvitation(textOf('the invitation', content));
}
