/** RPCs of etcd: those of the protocol files in proto/, all of which are served. */
import { ALL_SERVICES } from '#core/gen/services.ts';
import type { Entry, Status } from './entry.ts';

interface Remark {
  readonly status: Status;
  readonly note: string;
}

/** Notes on the RPCs that need one. */
const REMARKS: Readonly<Record<string, Remark>> = {
  'etcdserverpb.KV/Range': {
    status: 'differs',
    note: 'With `keys_only`, each key includes its `lease`, as in etcd up to 3.6. etcd 3.7 omits it, because its index does not store leases. Some [huge ranges](limits.md#huge-ranges) are refused.',
  },
  'etcdserverpb.KV/RangeStream': {
    status: 'differs',
    note: 'The merged messages always equal the Range response. With a sort target other than the key, etcd repeats some keys and omits others.',
  },
  'etcdserverpb.Maintenance/Downgrade': {
    status: 'differs',
    note: 'Needs no other binary: every member acts as the target version at once, so the cluster can then be downgraded again.',
  },
  'v3electionpb.Election/Campaign': {
    status: 'differs',
    note: 'A waiting candidate whose lease ends gets an error at once. etcd reports no error, and elects the candidate when it is next in line.',
  },
  'v3lockpb.Lock/Lock': {
    status: 'differs',
    note: 'A waiting client whose lease ends gets an error at once. etcd returns the error only when the client is next in line.',
  },
  'etcdserverpb.Maintenance/Defragment': {
    status: 'differs',
    note: 'Does not block reads or writes. Free pages are reused, so it only serves to shrink the file.',
  },
  'etcdserverpb.Maintenance/HashKV': {
    status: 'differs',
    note: 'Above 64 MB, a compaction keeps its hash only with `CompactHashCheck`. Otherwise, as after a restart, its revision is hashed afresh, and earlier ones count as compacted.',
  },
  'etcdserverpb.Maintenance/Snapshot': {
    status: 'works',
    note: "Returns a bbolt file in etcd's format, normally generated while it is sent ([formats.md](internals/formats.md#database-snapshots)).",
  },
  'etcdserverpb.Maintenance/Status': {
    status: 'works',
    note: "`version` is the etcd release that quorate emulates. The sizes are those of quorate's database. `errors` also reports a stalled disk and a deleted WAL.",
  },
};

export const ETCD_RPCS: readonly Entry[] = ALL_SERVICES.flatMap(({ name: service, methods }) =>
  Object.keys(methods).map((method): Entry => {
    const name = `${service}/${method}`;
    return { name, ...(REMARKS[name] ?? { status: 'works', note: '' }) };
  }),
);

export const RPCS: readonly Entry[] = [
  ...ETCD_RPCS,
  { name: 'quorate.Usage/Report', status: 'differs', note: 'Only in quorate. Serves `quorate usage`.' },
];

/** Remarks whose RPC does not exist. Empty unless a name is mistyped. */
export const STRAY_REMARKS: readonly string[] = Object.keys(REMARKS).filter(
  (name) => !RPCS.some((rpc) => rpc.name === name),
);
