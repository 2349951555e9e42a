/** The members table. Cells are updated in place, which preserves the user's selection. */
import type { ClusterView, MemberView, StatusView } from './cluster-view.ts';
import { el, setText, setTitle } from './dom.ts';
import { bytes, count, NONE, percent, seconds } from './format.ts';
import { lag, roundTrip } from './readings.ts';

const COLUMNS = ['Member', 'Role', 'Term', 'Applied index', 'Lag', 'Round trip', 'Database', 'Release'] as const;
type Column = (typeof COLUMNS)[number];
const NUMERIC: ReadonlySet<Column> = new Set(['Term', 'Applied index', 'Lag', 'Round trip', 'Database']);

interface MemberRow {
  readonly element: HTMLElement;
  readonly dot: HTMLElement;
  readonly name: HTMLElement;
  readonly detail: HTMLElement;
  readonly cells: ReadonlyMap<Column, HTMLElement>;
  readonly database: HTMLElement;
  readonly meter: HTMLMeterElement;
  readonly trouble: HTMLElement;
}

export class MembersTable {
  readonly element: HTMLElement;
  readonly #body = el('tbody');
  readonly #rows = new Map<string, MemberRow>();

  constructor() {
    const head = COLUMNS.map((name) => el(NUMERIC.has(name) ? 'th.number' : 'th', { scope: 'col' }, name));
    this.element = el(
      'section.card.members',
      { 'aria-label': 'Members' },
      el('table', {}, el('thead', {}, el('tr', {}, ...head)), this.#body),
    );
  }

  show(cluster: ClusterView): void {
    const ids = cluster.members.map(({ id }) => id);
    for (const [id, { element }] of this.#rows) {
      if (ids.includes(id)) continue;
      element.remove();
      this.#rows.delete(id);
    }
    // Sort by name.
    const sorted = cluster.members.toSorted((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
    sorted.forEach((member, at) => {
      const row = this.#rows.get(member.id) ?? this.#add(member.id);
      if (this.#body.children[at] !== row.element)
        this.#body.insertBefore(row.element, this.#body.children[at] ?? null);
      fill(row, cluster, member);
    });
  }

  #add(id: string): MemberRow {
    const dot = el('span.dot');
    const name = el('span.name');
    const detail = el('span.detail');
    const trouble = el('span.trouble');
    const meter = el<HTMLMeterElement>('meter', { min: '0', max: '1', high: '0.8' });
    const database = el('span');
    const cells = new Map<Column, HTMLElement>(
      COLUMNS.map((column) => [column, el(NUMERIC.has(column) ? 'td.number' : 'td', { 'data-label': column })]),
    );
    cells.get('Member')?.append(el('div.who', {}, dot, el('div', {}, name, detail, trouble)));
    cells.get('Database')?.append(database, meter);
    const element = el('tr', { 'data-member': id }, ...cells.values());
    const row = { element, dot, name, detail, cells, database, meter, trouble };
    this.#rows.set(id, row);
    return row;
  }
}

function fill(row: MemberRow, cluster: ClusterView, member: MemberView): void {
  const { status, error } = member;
  const behind = lag(cluster, member);
  const set = (column: Column, text: string): void => {
    const cell = row.cells.get(column);
    if (cell !== undefined) setText(cell, text);
  };
  const isSelf = member.id === cluster.memberId;
  setText(row.name, nameOf(member));
  setText(row.detail, member.clientURLs.map((url) => url.replace(/^https?:\/\//, '')).join(', '));
  setTitle(row.name, `id ${member.id}${isSelf ? ', serves this page' : ''}\npeer URLs ${member.peerURLs.join(', ')}`);
  row.element.classList.toggle('self', isSelf);
  setText(row.trouble, [error, ...(status?.errors ?? [])].filter((text) => text !== undefined).join('; '));
  row.dot.className = `dot ${healthOf(member)}`;
  setRole(row.cells.get('Role'), roleOf(cluster, member));
  set('Term', count(status?.term));
  set('Applied index', count(status?.appliedIndex));
  set('Lag', count(behind));
  set('Round trip', isSelf ? 'this member' : seconds(roundTrip(member)));
  row.cells.get('Round trip')?.classList.toggle('muted', isSelf);
  set('Release', releaseOf(status));
  fillDatabase(row, member);
}

function releaseOf(status: StatusView | undefined): string {
  if (status === undefined) return NONE;
  return status.release === undefined ? `etcd API ${status.version}` : `quorate ${status.release}`;
}

function fillDatabase({ database, meter }: MemberRow, { status }: MemberView): void {
  setText(database, bytes(status?.dbSizeBytes));
  const quota = status?.quotaBytes ?? 0;
  meter.hidden = quota === 0;
  if (status === undefined || quota === 0) return;
  // Free pages are reused, so they do not count against the quota.
  meter.value = status.quotaUsedBytes / quota;
  const used = percent((100 * status.quotaUsedBytes) / quota);
  setTitle(meter, `${bytes(status.quotaUsedBytes)} in use, ${used} of the quota; ${freeSpace(status)}`);
}

/** What may still be written before the quota refuses it. */
export function freeSpace({ quotaUsedBytes, quotaBytes }: StatusView): string {
  if (quotaBytes === 0) return 'no quota';
  return `${bytes(Math.max(0, quotaBytes - quotaUsedBytes))} free of ${bytes(quotaBytes)}`;
}

function setRole(cell: HTMLElement | undefined, role: string): void {
  if (cell === undefined || cell.textContent === role) return;
  cell.replaceChildren(el(`span.badge.${role.replace(' ', '-')}`, {}, role));
}

function roleOf(cluster: ClusterView, { id, isLearner, status, connectedMs }: MemberView): string {
  // A member that fails only the status request, as with a rejected certificate, still has its role.
  if (status === undefined && connectedMs === undefined && id !== cluster.memberId) return 'unreachable';
  if (id === cluster.leader) return 'leader';
  return isLearner ? 'learner' : 'follower';
}

export function nameOf({ id, name }: MemberView): string {
  return name === '' ? `${id} (not started)` : name;
}

/** good: responds without errors; warn: responds with errors; bad: does not respond. */
function healthOf({ status }: MemberView): 'good' | 'warn' | 'bad' {
  if (status === undefined) return 'bad';
  return status.errors.length > 0 ? 'warn' : 'good';
}
