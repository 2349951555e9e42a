/** The backup card: the latest restore point and the list of snapshots. */
import type { VNode } from 'preact';
import type { ClusterView, RestorePointView } from './cluster-view.ts';
import { Heads } from './controls.tsx';
import { bytes, count, duration } from './format.ts';

/** `now`: Unix time. */
export function BackupsCard({ cluster, now }: { readonly cluster: ClusterView; readonly now: number }): VNode | null {
  if (cluster.backups === undefined) return null;
  const { newest, snapshots, isUnreadable } = cluster.backups;
  const state = newest === undefined ? 'No restore point yet.' : stateOf(newest, cluster.revision, now);
  return (
    <section class="card backups scroll" aria-label="Backups">
      <h2>Backups</h2>
      <p class="note" role="status">
        {isUnreadable === true ? "The backup cannot be read: the server's log says why." : state}
      </p>
      <table>
        <Heads names={['Snapshot', 'Age', 'Revision', 'Size']} numbers={['Age', 'Revision', 'Size']} />
        <tbody>
          {snapshots.map((snapshot) => (
            <tr>
              <td>{new Date(snapshot.seconds * 1000).toISOString().slice(0, 19).replace('T', ' ')} UTC</td>
              <td class="number">{ageOf(snapshot, now)}</td>
              <td class="number">{count(snapshot.revision)}</td>
              <td class="number">{bytes(snapshot.bytes)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

/** Omits the age of a restore point that is up to date: on an idle cluster, it is old but lacks nothing. */
function stateOf(newest: RestorePointView, revision: number, now: number): string {
  if (newest.revision >= revision) return `Latest restore point: revision ${count(newest.revision)} (up to date).`;
  return `Latest restore point: revision ${count(newest.revision)}, ${ageOf(newest, now)} ago.`;
}

function ageOf({ seconds }: RestorePointView, now: number): string {
  return duration(Math.max(0, now - seconds));
}
