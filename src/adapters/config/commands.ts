/** The command table. --help, the dispatch in src/tools/cli and the suggestion for a mistyped command all read it. */
import { nearestName } from './nearest-name.ts';

interface Command {
  /** What follows the name in --help. */
  readonly usage: string;
  readonly description: string;
}

export const COMMANDS = {
  init: {
    usage: '[--backup-to <url>]',
    description: 'set up and start the first member of a cluster, with mutual TLS',
  },
  invite: { usage: '[--name <name>] [--address <address>]', description: 'print what a new member needs to join' },
  join: { usage: '<invitation> [--replace <name>]', description: 'set up this machine as a member of a cluster' },
  leave: { usage: '[--name <name>]', description: 'remove a member from its cluster, and keep its data' },
  members: { usage: '', description: 'list the members with role, release, lag and certificate expiry' },
  'can-stop': { usage: '[--wait]', description: 'exit code 0 if the cluster keeps serving without this member' },
  configure: {
    usage: '[--set <flag>=<value>] [--backup-to <url>]',
    description: "change this member's settings or backup, and restart it",
  },
  certs: { usage: 'list | renew | issue | new-ca | rotate-ca', description: 'list, renew and issue certificates' },
  recover: {
    usage: '[<data-dir>...] [--apply]',
    description: 'start a cluster from the newest surviving state, after a loss of quorum',
  },
  adopt: { usage: '[--apply]', description: "replace etcd with quorate on a kubeadm node, or update the node's image" },
  revert: { usage: '[--apply]', description: 'return a kubeadm node to etcd, with all its data' },
  health: { usage: '[--url <url>]', description: 'check whether a server is ready; exit code 0 if it is' },
  doctor: { usage: '[--deep]', description: 'examine a running quorate or etcd cluster, and say what to fix' },
  usage: { usage: '[--watch] [<file> | <data-dir>]', description: 'show which prefixes and keys fill the store' },
  audit: {
    usage: '[<key>] [--by <user>] [--since <time>]',
    description: 'list who changed keys, users and roles, from a continuous backup',
  },
  snapshot: { usage: 'save | status | restore <file>', description: 'save, examine or restore a snapshot file' },
  hashkv: {
    usage: '<file> | <data-dir>',
    description: 'print the hash of the keys and their history in a snapshot or a data directory',
  },
  backups: { usage: '[<url>]', description: 'list the restore points of a continuous backup' },
  restore: {
    usage: '--from <url>',
    description: 'create a data directory from a point in time of a continuous backup',
  },
  drill: { usage: '[<url>]', description: 'test a continuous backup: restore a copy, and compare it with the cluster' },
  undo: {
    usage: '[--namespace <name> | --prefix <prefix>]',
    description: 'list recent deletions, or bring keys back in the running cluster',
  },
  history: { usage: '<key>', description: "list a key's versions, from the live history or a continuous backup" },
  copy: {
    usage: '--move | --clone --prefix <prefix>',
    description: 'copy a prefix from a cluster, a backup or a snapshot, and verify it',
  },
  inspect: {
    usage: '<data-dir>...',
    description: 'compare the data directories of stopped members to find the newest',
  },
  verify: { usage: '<data-dir>', description: "check a stopped member's database and WAL for damage" },
  'keep-history': {
    usage: '<data-dir>',
    description: "keep a member's history, and reject peers whose history conflicts with it",
  },
  'to-etcd': {
    usage: '<data-dir>',
    description: "convert a stopped member's data directory for etcd",
  },
  version: { usage: '', description: 'show the version; the same as --version' },
  help: { usage: '[command]', description: "show this text (also -h and --help), or a command's options" },
} as const satisfies Readonly<Record<string, Command>>;

/** The commands by task, for the first screen of --help. */
export const COMMAND_GROUPS: Readonly<Record<string, readonly (keyof typeof COMMANDS)[]>> = {
  'Set up a cluster': ['init', 'invite', 'join', 'leave'],
  'Maintain it': ['members', 'configure', 'certs', 'can-stop'],
  'Find what is wrong': ['doctor', 'health', 'usage', 'audit'],
  'Back up': ['backups', 'drill', 'snapshot', 'copy'],
  'Get data back': ['undo', 'history', 'recover', 'restore'],
  'Switch from or to etcd': ['adopt', 'revert', 'to-etcd'],
  'Work on stopped data': ['inspect', 'verify', 'hashkv', 'keep-history'],
  'About this program': ['version', 'help'],
};

/**
 * Drops a leading `etcd` or `quorate`. A container command written for etcd's image begins with the program, which this
 * image already runs.
 */
export function withoutProgram(argv: readonly string[]): readonly string[] {
  return /^(?:.*\/)?(?:etcd|quorate)$/.test(argv[0] ?? '') ? argv.slice(1) : argv;
}

/** The error message for an unknown command. It begins like etcd's. */
export function unknownCommand(word: string): string {
  const nearest = nearestName(word.toLowerCase(), Object.keys(COMMANDS));
  const hint = nearest === undefined ? '' : `did you mean 'quorate ${nearest}'? Otherwise `;
  return `'${word}' is not a valid flag or command: ${hint}see 'quorate --help'`;
}
