/** The parts of docs/command-reference.md that the commands' definitions do not hold. */

export const CONNECTING = `A command that talks to a cluster takes \`etcdctl\`'s connection options, such as \`--endpoints\`, \`--cacert\`, \`--cert\`, \`--key\` and \`--user\`. They may stand before or after the command. Each overrides a variable, such as \`ETCDCTL_DIAL_TIMEOUT\` for \`--dial-timeout\`.

Without endpoints, a command uses the cluster and the client certificate of the member in \`/etc/quorate\`, in \`~/.quorate\` or in kubeadm's static pod, if it can read them. Without such a member, it connects to \`127.0.0.1:2379\`. That address also takes precedence if a server other than the member listens there, or if you give a TLS option and the port is open. On a machine with several servers, always name the endpoints. For \`etcdctl\`, or to choose the endpoints, run this as root:

<!-- needs: a machine that init or join set up -->

\`\`\`sh
export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=/etc/quorate/pki/ca.crt
export ETCDCTL_CERT=/etc/quorate/pki/client.crt ETCDCTL_KEY=/etc/quorate/pki/client.key
\`\`\`

The internals say [how a command chooses an endpoint, TLS and a proxy](internals/cluster-commands.md#connecting).
`;

export const FILES = `## Data directories

\`verify\`, \`inspect\`, \`usage\`, \`hashkv\` and \`to-etcd\` take a stopped member's directory as an argument or with \`--data-dir\`. They refuse a directory that a server is using, and keep servers out while they read it.
Except for \`to-etcd\`, they work on a read-only volume.

## Temporary files

\`audit\`, \`drill\`, \`inspect\`, \`usage\`, \`hashkv\`, and \`undo\`, \`copy\` and \`history\` with \`--from\`, work on a copy of the database in a private directory under \`TMPDIR\` (by default \`/tmp\`). If that is not writable,
they warn and use \`/var/tmp\` or else \`/dev/shm\`, which takes memory. \`snapshot save\` works beside its output file.

The copy is removed at the end, and on SIGINT, SIGTERM, SIGHUP and SIGQUIT. **After SIGKILL or a power loss, remove the \`quorate-*\` directory yourself**: it holds all values unencrypted, Secrets included.
`;

const COPY = `[Shared stores](shared-stores.md#move-or-clone-a-tenant) has the steps. Either cluster may be etcd. \`-w json\` prints [these fields](../src/tools/cli/copy/copy.ts).

- The connection options name the source cluster. They also name the destination, unless you give \`--dest-endpoints\`, which inherits only the timeouts. The user needs only the two prefixes.
- A prefix must not end in a letter or digit, because \`/tenant-1\` also covers \`/tenant-10/\`.
- The command reads the source three times: to check, to write and to verify. Its memory holds a few pages of keys, and one entry per lease.
- Keys get new revisions and no history. Each lease restarts with its full TTL, and is renewed until the command ends. Keys whose lease has ended in the source are counted, and are no difference.
- A move fails if the verification finds a key that was written or deleted since the move began. From a backup or snapshot, it sees only what that holds, and warns.
- A clone of a running cluster reads one revision. If a compaction removes that meanwhile, read the backup instead.
- The key \`quorate-copy-incomplete\` under the destination's prefix exists from the first write until the copy is verified. A repeated command continues if every key that it finds equals the source's. It overwrites none.
- \`--verify\` compares keys and values, and whether each key has a lease.
`;

/** What a command's help does not say, by the command's name. */
export const COMMAND_NOTES: Readonly<Record<string, string>> = {
  usage: `[A full store](full-store.md#the-store-fills-up) shows a report, and [the internals](internals/usage.md) say how it counts. With authentication, the user must be allowed to read all keys under \`--prefix\`.`,
  copy: COPY,
  restore: `With \`--prefix\`, here and in \`snapshot restore\`, the new store holds only the prefix's current keys and their leases. Its revision is always raised, by default by at least a billion.
The volume needs temporary space for the whole backup. Several members each need the same \`--at-revision\`.`,
  undo: `[undo.md](undo.md) explains what it changes. \`-w json\` prints one line: a [list](../src/tools/cli/undo/list-deletions.ts), whose rows have the \`options\` that undo them, or a
[plan](../src/tools/cli/undo/plan-report.ts), also when applying it fails. \`usage\`, \`undo\` and \`history\` write an unprintable byte of a key as \`\\xNN\` and a backslash as \`\\\\\`, and accept the same.`,
  audit: `[audit.md](audit.md) explains what it shows. \`-w json\` prints [these fields](../src/tools/cli/audit/report.ts). A change of users or roles has the revision of the last write before it.`,
  inspect: `It also prints the [step](../ARCHITECTURE.md#start-up) that a start with default flags would take, such as \`reopen\`, \`repair\` or \`refuse\` (\`nextStart\` in JSON).
It does not verify the files for that; \`verify\` does. \`--backup\` needs no key.`,
  history: `It describes values without printing them. With \`--from\`, it needs no running cluster. A backup also names each version's user. \`-w json\` prints [these fields](../src/tools/cli/undo/key-history.ts).`,
};
