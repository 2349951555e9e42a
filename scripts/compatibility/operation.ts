/** What someone who runs an etcd meets with quorate in its place, beyond single requests, paths and flags. */

export const IN_OPERATION = `- **Data**: the keys are in an LMDB file instead of a bbolt file, so that memory does not grow with them; the log is in etcd's format. A data directory that etcd 3.5, 3.6 or 3.7 left is
  taken over at the first start ([backup.md](backup.md#start-quorate-on-what-etcd-left)). etcd and \`etcdutl\` do not open quorate's: the way back is a snapshot, or members that are
  exchanged ([operations.md](operations.md#back-to-etcd), [migrate-from-etcd.md](migrate-from-etcd.md#the-way-back)).
- **Versions**: in a cluster with etcd 3.5 or 3.6, quorate stands for that version. The cluster rises to 3.7 when the last older member has left.
- **A member that lost its data** and comes back under its old name does not vote before it has caught up. In etcd it votes at once, and a write that was acknowledged with its
  help can be lost.
- **When the leader's process ends**, the others elect the next one at once instead of after an election timeout.
- **A full disk**: writes are refused while a twentieth of the volume, at most 128 MiB, is free, so that the log has room to go on.
- **Limits**: where etcd takes as much memory as clients ask for, quorate refuses, or ends the connections that hold most ([security.md](security.md#who-may-attack-and-with-what-result)).
- **The log** has etcd's form, and the lines that its tools and tests wait for. All others are worded differently, and \`caller\` names a component, such as \`raft\`, instead of a file.
`;
