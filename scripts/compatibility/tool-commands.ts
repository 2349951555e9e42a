/**
 * Commands of etcd's tools. Tests check that the list is complete, and that the named test runs the command. Where that test
 * runs it against both servers, it compares the output.
 */
import { isSubcommand } from '#tools/cli/subcommands.ts';
import type { Status } from './entry.ts';

/** A file in test/integration, and the title of a test in it. */
export interface CommandTest {
  readonly file: string;
  readonly title: string;
}

export interface ToolCommand {
  readonly command: string;
  readonly status: Status;
  readonly note?: string;
  /** undefined: the command contacts no server and reads no server's files. */
  readonly test?: CommandTest;
  /** The first or last etcd release series that has the command, if not all do. */
  readonly since?: string;
  readonly until?: string;
}

const ALONE = 'api/etcdctl.long.test.ts';
const CLUSTER = 'cluster/etcdctl-cluster.long.test.ts';
const RESTORE = {
  file: 'commands/snapshot-restore.long.test.ts',
  title: 'a snapshot restored by etcdutl starts a real etcd',
};

function runBy(file: string, title: string, ...commands: string[]): ToolCommand[] {
  return commands.map((command) => ({ command, status: 'works', test: { file, title } }));
}

const LOCAL = ['help', 'version'];
const ETCDUTL_LOCAL = ['completion', 'help', 'version'];

const AUTH = [
  ...['enable', 'disable', 'status'].map((name) => `auth ${name}`),
  ...['add', 'delete', 'get', 'list', 'passwd', 'grant-role', 'revoke-role'].map((name) => `user ${name}`),
  ...['add', 'delete', 'get', 'list', 'grant-permission', 'revoke-permission'].map((name) => `role ${name}`),
];

export const ETCDCTL_COMMANDS: readonly ToolCommand[] = [
  ...runBy(ALONE, 'put and get in every format', 'put', 'get'),
  ...runBy(ALONE, 'del', 'del'),
  ...runBy(ALONE, 'txn', 'txn'),
  ...runBy(ALONE, 'watch', 'watch'),
  ...runBy(ALONE, 'compaction', 'compaction'),
  ...runBy(ALONE, 'lease', 'lease grant', 'lease revoke', 'lease timetolive', 'lease list', 'lease keep-alive'),
  ...runBy(ALONE, 'lock', 'lock'),
  ...runBy(ALONE, 'elect', 'elect'),
  ...runBy(ALONE, 'make-mirror, in both directions', 'make-mirror'),
  ...runBy(ALONE, 'snapshot save', 'snapshot save'),
  ...runBy(ALONE, 'snapshot save', 'snapshot status', 'snapshot restore').map((command) => ({
    ...command,
    until: '3.5',
    note: 'In etcdctl up to 3.5; now in `etcdutl`.',
  })),
  ...runBy(ALONE, 'downgrade', 'downgrade validate', 'downgrade enable', 'downgrade cancel').map((command) => ({
    ...command,
    since: '3.6',
  })),
  ...runBy(
    ALONE,
    'endpoint health, hashkv, member list, defrag and alarm',
    'endpoint health',
    'endpoint hashkv',
    'defrag',
    'alarm list',
    'alarm disarm',
  ),
  ...runBy(ALONE, 'endpoint status', 'endpoint status'),
  ...runBy(ALONE, 'users, roles and authentication', ...AUTH),
  ...runBy(ALONE, 'check datascale', 'check datascale'),
  {
    command: 'check perf',
    status: 'works',
    note: 'Tested only on request, because it takes a minute per server.',
    test: { file: ALONE, title: 'check perf' },
  },
  ...runBy(CLUSTER, 'move-leader', 'move-leader'),
  ...runBy(CLUSTER, 'a learner', 'member add', 'member list', 'member promote'),
  ...runBy(CLUSTER, 'update, and removal of a member', 'member update', 'member remove'),
  ...LOCAL.map((command): ToolCommand => ({ command, status: 'works', note: 'Contacts no server.' })),
  { command: 'completion', status: 'works', note: 'Contacts no server.', since: '3.6' },
  { command: 'options', status: 'works', note: 'Contacts no server.', since: '3.7' },
  ...['bash', 'fish', 'powershell', 'zsh'].map((shell): ToolCommand => {
    return { command: `completion ${shell}`, status: 'works', note: 'Contacts no server.', until: '3.5' };
  }),
];

/** Names quorate's equivalent subcommand, if there is one. */
function own(command: string): string {
  return isSubcommand([command.split(' ')[0] ?? '']) ? ` \`quorate ${command}\` does the same.` : '';
}

const OWN_DATABASE = "Needs etcd's database format.";

export const ETCDUTL_COMMANDS: readonly ToolCommand[] = [
  { command: 'snapshot status', status: 'works', note: own('snapshot status').trim(), test: RESTORE },
  { command: 'snapshot restore', status: 'works', note: own('snapshot restore').trim(), test: RESTORE },
  {
    command: 'defrag',
    status: 'not offered',
    note: `${OWN_DATABASE} Use \`etcdctl defrag\`.`,
  },
  { command: 'hashkv', status: 'not offered', note: `${OWN_DATABASE}${own('hashkv')}`, since: '3.6' },
  { command: 'migrate', status: 'not offered', note: `${OWN_DATABASE} Use \`etcdctl downgrade\`.`, since: '3.6' },
  { command: 'backup', status: 'not offered', note: `${OWN_DATABASE} Use \`etcdctl snapshot save\`.`, until: '3.5' },
  { command: 'check v2store', status: 'not offered', note: 'There is no v2 store.', until: '3.5' },
  ...ETCDUTL_LOCAL.map((command): ToolCommand => ({ command, status: 'works', note: 'Contacts no server.' })),
];

/** Subcommands of the `etcd` binary, which quorate does not include. */
export const ETCD_SUBCOMMANDS: readonly ToolCommand[] = ['gateway', 'grpc-proxy'].map((command) => ({
  command,
  status: 'not offered',
  note: "Run etcd's binary for this; it works in front of quorate.",
  test: { file: 'network/proxies.long.test.ts', title: `etcd's ${command}` },
}));
