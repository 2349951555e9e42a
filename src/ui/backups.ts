/** The backup card: the latest restore point and the list of snapshots. */
import type { ClusterView, RestorePointView } from './cluster-view.ts';
import { el, setText } from './dom.ts';
import { bytes, count, duration } from './format.ts';

export class BackupsCard {
  readonly element: HTMLElement;
  readonly #newest = el('p.note', { role: 'status' });
  readonly #rows = el('tbody');

  constructor() {
    const head = ['Snapshot', 'Age', 'Revision', 'Size'].map((name, i) => el(i === 0 ? 'th' : 'th.number', {}, name));
    const table = el('table', {}, el('thead', {}, el('tr', {}, ...head)), this.#rows);
    this.element = el(
      'section.card.backups',
      { 'aria-label': 'Backups' },
      el('h2', {}, 'Backups'),
      this.#newest,
      table,
    );
    this.element.hidden = true;
  }

  /** `now`: Unix time. */
  show({ backups, revision }: ClusterView, now: number): void {
    this.element.hidden = backups === undefined;
    if (backups === undefined) return;
    const { newest, snapshots, isUnreadable } = backups;
    const state = newest === undefined ? 'No restore point yet.' : stateOf(newest, revision, now);
    setText(this.#newest, isUnreadable === true ? "The backup cannot be read: the server's log says why." : state);
    const rows = snapshots.map((snapshot) => {
      const taken = new Date(snapshot.seconds * 1000).toISOString().slice(0, 19).replace('T', ' ');
      return [`${taken} UTC`, ageOf(snapshot, now), count(snapshot.revision), bytes(snapshot.bytes)];
    });
    this.#rows.replaceChildren(
      ...rows.map((cells) => el('tr', {}, ...cells.map((text, i) => el(i === 0 ? 'td' : 'td.number', {}, text)))),
    );
  }
}

/** Omits the age of a restore point that is up to date: on an idle cluster, it is old but lacks nothing. */
function stateOf(newest: RestorePointView, revision: number, now: number): string {
  if (newest.revision >= revision) return `Latest restore point: revision ${count(newest.revision)} (up to date).`;
  return `Latest restore point: revision ${count(newest.revision)}, ${ageOf(newest, now)} ago.`;
}

function ageOf({ seconds }: RestorePointView, now: number): string {
  return duration(Math.max(0, now - seconds));
}
