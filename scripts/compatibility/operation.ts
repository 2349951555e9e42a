/** Differences that an operator notices, beyond individual requests, paths and flags. */

export const IN_OPERATION = `- **Data**: keys are stored in LMDB instead of bbolt, so memory use barely grows with their number. The WAL has etcd's format. On first start, quorate converts
  a data directory of etcd 3.5 to 3.8 ([migrate-from-etcd.md](migrate-from-etcd.md#migrating-in-place)). etcd and \`etcdutl\` cannot open quorate's directory. To return to etcd, convert it with \`quorate to-etcd\`, restore a snapshot,
  or replace the members one at a time ([operations.md](operations.md#back-to-etcd), [migrate-from-etcd.md](migrate-from-etcd.md#the-way-back)).
- **Versions**: in a cluster with etcd 3.5 or 3.6 members, quorate acts as a member of that version. The cluster version rises to 3.7 when the last older member has left.
  A cluster that etcd has raised to 3.8 stays at 3.8 ([migrate-from-etcd.md](migrate-from-etcd.md#etcd-38)).
- **A member that starts without data** does not vote until enough other voters confirm that it never ran, or a leader has caught it up. In etcd it votes at once, which can
  lose an acknowledged write. The wait costs availability while other voters are down ([operations.md](operations.md#members-run-and-none-leads)).
- **A new member whose own connections are rejected** serves over those of its peers, as in etcd, but only if they run this release and the cluster was not restored from a snapshot.
  Otherwise it waits, and logs the connection errors.
- **A member whose disk was rolled back** rejoins in the same way, once the leader's heartbeat reveals the rollback ([operations.md](operations.md#a-disk-was-rolled-back)).
- **A first member that lost its disk and bootstrapped again** stops when a member of the real cluster reaches it, and keeps its data for inspection
  ([operations.md](operations.md#a-member-has-diverged)).
- **When the leader's process exits**, the other members elect a new leader at once instead of after an election timeout.
- **After a leader change**, pending writes, linearizable reads and lease renewals continue with the new leader. In etcd, the writes time out and the reads fail with \`leader changed\`.
- **One slow disk** delays no client: a member responds once any quorum has synced the write. An etcd member also waits for its own disk.
- **Overload**: connections share the write capacity, and only one whose own queue is too long gets \`too many requests\`. etcd refuses all clients once 5,000 entries wait
  to be applied ([operations.md](operations.md#overload)).
- **A stalled disk**: the member transfers leadership, responds with Unavailable, ends its watches and fails \`/readyz\` until the disk recovers. A single member keeps waiting
  ([operations.md](operations.md#a-disk-is-stalled)).
- **Damaged data**: a request that meets a wrong checksum fails with Unavailable, and the member restarts and repairs itself. Members always compare their results, and may raise CORRUPT without
  etcd's corruption checks being on. SIGUSR2 starts a scrub ([damaged-data.md](damaged-data.md)).
- **A full disk**: quorate refuses writes before the volume is full, and reserves space for the WAL and for deletes ([production.md](production.md#sizing)).
- **Memory limits**: etcd allocates as much memory as its clients' requests need. quorate rejects requests, or closes the connections that hold the most
  memory ([security.md](security.md#who-may-attack-and-with-what-result)).
- **Logs** have etcd's format, and include the messages that etcd's tools and tests wait for. Other messages are worded differently, and \`caller\` names a component, such as \`raft\`, instead of a file.

[raft.md](internals/raft.md) explains the differences in Raft and why they are safe.
`;
