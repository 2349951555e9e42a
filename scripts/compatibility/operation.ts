/** Differences that an operator notices, beyond individual requests, paths and flags. */

export const IN_OPERATION = `- **Data**: keys and their index are stored in LMDB, and need page cache instead of heap ([sizing](production.md#sizing)). The WAL has etcd's format. On its first start, quorate
  [converts etcd's data directory](migrate-from-etcd.md#migrating-in-place). etcd and \`etcdutl\` cannot open the result until you [convert it back](migrate-from-etcd.md#the-way-back).
- **Versions**: in a cluster with etcd 3.5 or 3.6 members, quorate acts as a member of that version. The cluster version rises to 3.7 when the last older member has left.
  A cluster at 3.8 stays there; that is [tested with etcd 3.8.0-alpha.0](migrate-from-etcd.md#etcd-38) only.
- **A member that starts without data** does not vote until enough other voters confirm that it never ran, or a leader has caught it up. In etcd it votes at once, which can
  lose an acknowledged write. The wait [costs availability](operations.md#members-run-and-none-leads) while other voters are down.
- **A member whose [disk was rolled back](operations.md#a-disk-was-rolled-back)** rejoins in the same way, once the leader's heartbeat reveals the rollback.
- **A first member that lost its disk and bootstrapped again** [stops](operations.md#a-member-has-diverged) when a member of the real cluster reaches it, and keeps its data.
- **A new member whose own connections are rejected** serves over those of its peers, as in etcd, but only if they are quorate members that support it and the cluster was not restored from a snapshot.
  Otherwise it waits, and logs the connection errors.
- **When the leader's process exits**, the other members elect a new leader at once instead of after an election timeout.
- **After a leader change**, pending writes, linearizable reads and lease renewals continue with the new leader. In etcd, the writes time out and the reads fail with \`leader changed\`.
- **A slow disk**: a member responds once any quorum has synced the write, whereas an etcd member also waits for its own disk. It
  [still waits](internals/raft.md#applying-before-the-local-sync) in a new term, at a membership change, and when its disk is 32 to 64 MiB behind.
- **[A stalled disk](operations.md#a-disk-is-stalled)**: the member transfers leadership, responds with Unavailable, ends its watches, and fails \`/readyz\` and \`/health\`. On a sole voter, requests keep waiting.
- **A full disk**: quorate refuses writes before the volume is full, and reserves space for the WAL and for deletes.
- **[Overload](operations.md#overload)**: connections share the write capacity, so \`too many requests\` goes first to a connection whose own queue is too long. At the memory limit for pending writes, any connection can get it.
  etcd refuses all clients once 5,000 entries wait to be applied.
- **[Damaged data](damaged-data.md)**: a request that meets a wrong checksum fails with Unavailable, and the member restarts and repairs itself. Members always compare their results, and may raise CORRUPT without
  etcd's corruption checks being on. SIGUSR2 starts a verification of the member's files.
- **[Memory limits](limits.md)**: etcd allocates as much memory as its clients' requests need. quorate makes clients wait at its limits. If waiting is not enough, it refuses requests, or closes the stalled connections that hold the most memory.
- **Permission for an inverted range**, which ends before it begins, is decided as in etcd 3.5 and 3.6. etcd 3.7 can decide otherwise if two of the user's permissions begin at the same key.
- **Revisions** end at 2^53 - 1, instead of 2^63 - 1.
- **[Lease renewals](internals/protocol-limits.md#lease-renewals)** at the leader take one more round trip between the members, because the leader first confirms its quorum.
- **The first large response** on a new connection of etcd's Go client can take up to 100 ms longer ([ADR 12](internals/adr/0012-watch-catch-up.md#consequences)).
- **Logs** have etcd's format, and include the messages that etcd's tools wait for. Other messages are worded differently, and \`caller\` names a component, such as \`raft\`, instead of a file.

[raft.md](internals/raft.md) explains the differences in Raft and why they are safe.
`;
