/** Loads the replicated state machines from the database: MVCC store, leases, alarms, membership and auth. */
import { Alarms } from '#core/apply/alarms.ts';
import { AuthStore } from '#core/auth/auth-store.ts';
import { leaseTableKey } from '#core/lease/lease-table.ts';
import { Lessor } from '#core/lease/lessor.ts';
import { Cluster } from '#core/membership/cluster.ts';
import { persistsCheckpoints } from '#core/membership/versions.ts';
import type { Reader, Table } from '#core/mvcc/backend.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import type { WriteBuffer } from '#core/mvcc/write-buffer.ts';

const REVOKE_RETRY_MS = 7000;

export interface StateMachines {
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  readonly cluster: Cluster;
  readonly auth: AuthStore;
}

export interface StateMachineOptions {
  readonly electionMs: number;
  readonly leaseCheckpointMs: number;
  readonly featureGates: { readonly LeaseCheckpointPersist: boolean };
}

/** Throws if a row is malformed. */
export function readStateMachines(buffer: WriteBuffer, config: StateMachineOptions): StateMachines {
  const store = new MvccStore(buffer);
  const cluster = new Cluster({
    put: (table, key, value) => buffer.put(table, key, value),
    delete: (table, key) => buffer.delete(table, key),
    rows: (table) => rows(buffer, table),
  });
  const lessor = new Lessor(
    {
      ttlSecondsMin: ttlSecondsMin(config.electionMs),
      revokeRetryMs: REVOKE_RETRY_MS,
      checkpointIntervalMs: config.leaseCheckpointMs,
      checkpointPersist: () => config.featureGates.LeaseCheckpointPersist || persistsCheckpoints(cluster.version),
    },
    {
      put: (id, record) => buffer.put('lease', leaseTableKey(id), record),
      delete: (id) => buffer.delete('lease', leaseTableKey(id)),
    },
    { keysOf: (id) => store.keysOf(id) },
  );
  lessor.load(rows(buffer, 'lease'));
  const alarms = new Alarms({
    put: (key, value) => buffer.put('alarm', key, value),
    delete: (key) => buffer.delete('alarm', key),
    keys: () => [...rows(buffer, 'alarm')].map(({ key }) => key),
  });
  const auth = new AuthStore({
    put: (table, key, value) => buffer.put(table, key, value),
    delete: (table, key) => buffer.delete(table, key),
    rows: (table) => rows(buffer, table),
  });
  return { store, lessor, alarms, cluster, auth };
}

/**
 * Reloads every state machine after the buffer's state was replaced. They reload in place, so references stay valid.
 */
export function reloadStateMachines(
  { store, lessor, alarms, cluster, auth }: StateMachines,
  buffer: WriteBuffer,
): void {
  store.reload();
  cluster.reload();
  lessor.load(rows(buffer, 'lease'));
  alarms.reload();
  auth.reload();
}

/** As etcd: one and a half election timeouts, in whole seconds. */
function ttlSecondsMin(electionMs: number): number {
  return Math.ceil((3 * electionMs) / 2000);
}

function* rows(reader: Reader, table: Table): Generator<{ key: Uint8Array; value: Uint8Array }> {
  const cursor = reader.cursor(table);
  for (let found = cursor.seek(new Uint8Array(1)); found; found = cursor.next()) {
    yield { key: cursor.key, value: cursor.value };
  }
}
