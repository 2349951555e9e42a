import type { OptionSpec } from '../option-spec.ts';

/** Flags that etcd does not have. */
export const OWN_OPTIONS = [
  {
    name: 'enable-ui',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'Serve a read-only dashboard at /ui on the client and metrics URLs (docs/ui.md).',
  },
  {
    name: 'auto-disarm',
    type: 'bool',
    default: 'true',
    support: 'supported',
    help: 'Disarm the NOSPACE alarm automatically once there is free space, and for requests that free space. If false, an operator must disarm it, as in etcd.',
  },
  {
    name: 'open-log-level',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'Let any client change the log level at /log/level while authentication is off. With authentication on, only root can.',
  },
  {
    name: 'snapshot-role',
    type: 'string',
    default: '',
    support: 'supported',
    help: 'Role whose users may take snapshots (etcdctl snapshot save), in addition to root. A snapshot exposes all stored data.',
  },
  {
    name: 'partial-ranges',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'When a range includes keys that the user may not read, return the readable keys instead of an error (docs/security.md).',
  },
  {
    name: 'reader-threads',
    type: 'int',
    default: '-1',
    support: 'supported',
    help: 'Threads that read large ranges and watch history. 0 reads on the main thread. -1 uses the CPU count minus one, limited to one per 256 MB of memory and to 8.',
  },
  {
    name: 'scrub-interval',
    type: 'duration',
    default: '12h',
    support: 'supported',
    help: 'Time between two background verifications of the database and the WAL. 0 turns them off, and also the verification after an abnormal exit.',
  },
  {
    name: 'scrub-rate',
    type: 'uint',
    default: '32',
    support: 'supported',
    help: 'Megabytes per second that a background verification reads.',
  },
  {
    name: 'bootstrap-configmap',
    type: 'string',
    default: '',
    support: 'supported',
    help: "A ConfigMap in the pod's namespace that records which members have run. A recorded member without data rejoins its cluster, and never bootstraps a new one (docs/helm.md).",
  },
  {
    name: 'container-defaults',
    type: 'bool',
    default: 'false',
    support: 'supported',
    help: 'Serve clients on port 2379 and metrics on port 2381 of all addresses, unless a flag or variable sets those URLs. The container image uses this when run without arguments.',
  },
] as const satisfies readonly OptionSpec[];
