/** Damages a member's files, but only if the member can still reach an intact copy of the data. */
import { EMPTY } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { ALL_TABLES, WriteBatch, type Table } from '#core/mvcc/backend.ts';
import { runToEnd } from '#core/ports/job.ts';
import { readApplied } from '#server/state/applied-state.ts';
import { INDEX_TABLES } from '#core/mvcc/backend.ts';
import { verifyTables } from '#adapters/storage/database/verify.ts';
import { examineWal, type ExaminedWal } from '#adapters/storage/wal/examine.ts';
import { FRAME_ALIGN_BYTES } from '#adapters/storage/wal/format.ts';
import { findGroup } from '#adapters/storage/wal/group-search.ts';
import { presentSegments } from '#adapters/storage/wal/recovery.ts';
import type { MemoryBackend } from '../../support/memory-backend.ts';
import type { DamageTarget, ReadFault } from '../plan.ts';
import type { SimNode } from './sim-node.ts';
import type { SimWorld } from './sim-world.ts';
import { Violation } from './violation.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';

export const DATABASE_PATH = '/data/member/snap/quorate-2.mdb';
const WAL_DIR = '/data/member/wal';
const DAMAGE_SEED = 19_000_013;
const OTHERS_DOWN_MS = 50;

export class Damage {
  readonly #world: SimWorld;
  #random: SeededRandom | undefined;
  /** The members that have not been seen healthy since their damage, and whether it may have cost them log entries. */
  readonly #victims = new Map<SimNode, boolean>();
  /** The members whose reads have failed. */
  readonly #unread = new Set<SimNode>();

  constructor(world: SimWorld) {
    this.#world = world;
  }

  /** Whether a member still has damage, or has not completed its repair. */
  get isUnrepaired(): boolean {
    for (const node of this.#victims.keys()) if (this.#isHealthy(node)) this.#victims.delete(node);
    return this.#victims.size > 0;
  }

  /** Whether a member has not yet recovered from read errors. */
  get isUnrecovered(): boolean {
    return [...this.#unread].some((node) => this.#world.roster.isMember(node.name) && !this.#isHealthy(node));
  }

  /** Returns the function that ends the fault. */
  failReads(node: SimNode, fault: ReadFault & { readonly downMs?: number }): () => void {
    if (fault.downMs !== undefined) node.crash(false, fault.downMs);
    this.#unread.add(node);
    return node.disk.reads.begin(fault);
  }

  /** An examination of an intact WAL must find nothing, or a repair would discard it. */
  checkForFalseAlarms(): void {
    for (const node of this.#world.nodes) {
      if (node.serving === undefined || node.disk.faulty || node.disk.files.faults.powerLossAtStep !== undefined)
        continue;
      const { fault } = this.#examine(node);
      if (fault !== undefined)
        throw new Violation('false alarm', `the WAL of ${node.name} counts as damaged: ${fault}`);
    }
  }

  inflict(node: SimNode, planned: DamageTarget, downMs: number | undefined): void {
    const target = planned === 'open-wal' ? 'wal' : planned;
    const { marks, roster } = this.#world;
    const others = this.isUnrepaired ? [...this.#victims.keys()].filter((victim) => victim !== node) : [];
    const isAccessible = [node, ...others].every(
      ({ disk }) => !disk.faulty && disk.files.faults.powerLossAtStep === undefined,
    );
    if (node.process?.member === undefined || !roster.isMember(node.name) || !isAccessible) return;
    if (!this.#isSurvivable(node, target, others)) return;
    // Members that continued unaware of the damage could delete the entries that the healthy member lacks.
    for (const other of others) if (other.serving !== undefined) other.crash(false, OTHERS_DOWN_MS);
    if (downMs !== undefined || others.length > 0 || planned === 'wal') node.crash(false, downMs ?? OTHERS_DOWN_MS);
    if (!(target === 'wal' ? this.#damageWal(node) : this.#damageDatabase(node, target))) return;
    marks.hit(this.#victims.has(node) ? 'damageDuringRepair' : others.length > 0 ? 'damageOnTwoMembers' : 'damage');
    this.#victims.set(node, target === 'wal' || this.#victims.get(node) === true);
    node.wasDamaged = true;
  }

  #isSurvivable(node: SimNode, target: DamageTarget, others: readonly SimNode[]): boolean {
    const world = this.#world;
    if (others.some((other) => this.#victims.get(other) === true)) return false;
    if (target === 'index' && others.length === 0) return true;
    const known = new DataDirectory(node.disk.files, { dataDir: '/data' }).read('peers');
    const knowsVoter = known?.members.some(({ id, isLearner }) => id !== known.memberId && !isLearner) === true;
    if (!knowsVoter) return false;
    // Peers that ignore its requests repair it only through a leader, which they must be able to elect by themselves.
    const needsItsVote = others.length > 0 || known.members.filter(({ isLearner }) => !isLearner).length === 2;
    // A voter that has never followed a leader votes only for the longest log, which may be this member's.
    const needsItsLog = !world.raftLogs.allHaveBeenLed(known.memberId);
    if ((needsItsVote || needsItsLog) && world.plan.knobs.damage?.ignoresNotes === true) return false;
    if (target === 'wal') return others.length === 0 && world.survivesLossOf(node);
    const needed = Math.max(
      ...[node, ...others].map((victim) => this.#examine(victim).tail?.continuesFrom ?? Infinity),
    );
    return world.nodes.some((peer) => {
      const state = peer !== node && !others.includes(peer) ? peer.serving?.member?.state : undefined;
      if (state === undefined || known.members.find(({ id }) => id === state.memberId)?.isLearner !== false)
        return false;
      const view = state.backend.view();
      const { index } = readApplied(view);
      view.close();
      return index >= needed;
    });
  }

  #damageDatabase(node: SimNode, target: DamageTarget): boolean {
    const content = node.database.contentOf(node.disk.files, DATABASE_PATH);
    const isIndex = (table: Table, key: Uint8Array): boolean =>
      INDEX_TABLES.has(table) || (table === 'journal' && key.length > 1);
    const rows =
      content === undefined
        ? []
        : rowsOf(content).filter(({ table, key }) => isIndex(table, key) === (target === 'index'));
    const row = rows[this.#below(rows.length)];
    if (row === undefined) return false;
    const batch = new WriteBatch();
    batch.put(row.table, row.key, this.#corrupted(row.value.slice()));
    content?.overwrite(batch);
    this.#world.line(`a row of table ${row.table} of ${node.name} is damaged`);
    return true;
  }

  /** Spares the last two groups: damage to the last one looks like a torn write, and a power loss may tear that one. */
  #damageWal({ disk: { files }, name: member }: SimNode): boolean {
    const segments = presentSegments(files, WAL_DIR);
    const at = this.#below(2) === 0 ? segments.length - 1 : this.#below(segments.length);
    using file = files.open(`${WAL_DIR}/${segments[at]?.name}`, 'write');
    const groups = [0];
    for (
      let next = findGroup(file, FRAME_ALIGN_BYTES);
      next !== undefined;
      next = findGroup(file, next + FRAME_ALIGN_BYTES)
    )
      groups.push(next);
    const end = groups.at(at === segments.length - 1 ? -2 : -1) ?? 0;
    if (end === 0) return false;
    // Damage near the end is more likely to hit entries that the database lacks.
    const start = end - 1 - this.#below(this.#below(2) === 0 ? end : Math.min(end, 400));
    const bytes = new Uint8Array(Math.min(end - start, 1 + this.#below(600)));
    file.read(bytes, start);
    file.writeDurable(this.#corrupted(bytes), start);
    this.#world.line(`${segments[at]?.name} of ${member} is damaged at ${start}`);
    return true;
  }

  /** Flips a bit, or zeroes all bytes. */
  #corrupted(bytes: Uint8Array): Uint8Array {
    const at = this.#below(bytes.length);
    if (this.#below(2) === 0) return bytes.fill(0);
    bytes[at] = (bytes[at] as number) ^ (1 << this.#below(8));
    return bytes;
  }

  #isHealthy(node: SimNode): boolean {
    const member = node.serving?.member;
    if (member === undefined || (member.state.repairs.pending ?? member.state.repairs.rejoining) !== undefined)
      return false;
    if (member.raft.isCatchingUp) return false;
    const view = node.database.contentOf(node.disk.files, DATABASE_PATH)?.afterCrash().view();
    return view !== undefined && runToEnd(verifyTables(view)) === undefined && this.#examine(node).fault === undefined;
  }

  #examine({ disk }: SimNode): ExaminedWal {
    return runToEnd(examineWal({ fs: disk.files, dir: WAL_DIR, segmentBytes: this.#world.plan.knobs.segmentBytes }));
  }

  #below(limit: number): number {
    this.#random ??= new SeededRandom(this.#world.plan.seed + DAMAGE_SEED);
    return limit === 0 ? 0 : this.#random.below(limit);
  }
}

function rowsOf(content: MemoryBackend): { table: Table; key: Uint8Array; value: Uint8Array }[] {
  const view = content.afterCrash().view();
  return ALL_TABLES.flatMap((table) => {
    const rows = [];
    const cursor = view.cursor(table);
    for (let isRow = cursor.seek(EMPTY); isRow; isRow = cursor.next())
      rows.push({ table, key: cursor.key, value: cursor.value });
    return rows;
  });
}
