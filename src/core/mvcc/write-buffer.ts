/**
 * Applied changes that the backend does not have yet, held in memory over a view of the backend. Reads see both. The owner
 * flushes now and then: beginFlush() hands out everything pending as one batch, and endFlush() follows once it is durable.
 *
 * Rows live in layers. One layer is active and takes the writes; the others are frozen, so that a snapshot can go on
 * reading them while writes go on. Frozen layers are merged when they become many.
 */
import { assert } from '../base/assert.ts';
import type { Backend, BackendView, Batch, ValueVisitor, Table } from './backend.ts';
import { MapLayer, mergeLayers, type Layer } from './layer.ts';
import { LayersBatch } from './layers-batch.ts';
import { CursorPool, LayeredReader, type ScanCursor, type ScanReader } from './overlay.ts';
import { DELETED } from './row-bytes.ts';
import { Snapshot } from './snapshot.ts';
import { Stage } from './stage.ts';

/** Every read looks at each layer: above this many, those of like size are merged. */
const FROZEN_LAYERS_MAX = 4;
/** Larger layers are not merged, because that would block the event loop for too long. */
const MERGED_ROWS_MAX = 8192;
const MERGED_BYTES_MAX = 8 * 1024 ** 2;

/** A view of the backend and how many read through it: the buffer itself and every pin taken meanwhile. */
class SharedView {
  readonly view: BackendView;
  readonly cursors: CursorPool;
  #uses = 1;

  readonly #onClose: () => void;

  constructor(view: BackendView, onClose: () => void) {
    this.#onClose = onClose;
    this.view = view;
    this.cursors = new CursorPool(view);
  }

  retain(): void {
    this.#uses++;
  }

  release(): void {
    assert(this.#uses > 0, 'view released more often than retained');
    if (--this.#uses > 0) return;
    this.view.close();
    this.#onClose();
  }
}

export class WriteBuffer implements ScanReader {
  readonly #backend: Backend;
  #base: SharedView;
  #active = new MapLayer();
  /** How many snapshots read the active layer: while any does, the next write freezes it. */
  #activePins = 0;
  /** Newest first. */
  #frozen: Layer[] = [];
  /** What the flush under way writes, newest first: older than #frozen, newer than the base. Undefined without a flush. */
  #flushing: readonly Layer[] | undefined;
  /** Over all of the above; made anew whenever the stack changes. */
  #reader: LayeredReader;
  /** How many flushes have ended. */
  #flushes = 0;
  readonly #pins = new Set<Snapshot>();
  /** How many views of the backend are open. */
  #views = 0;
  readonly #beforeFlush: (() => void)[] = [];

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#base = this.#openView();
    this.#reader = this.#restack();
  }

  /** About how many bytes wait for the next flush. */
  get bytes(): number {
    return this.#active.bytes + bytesOf(this.#frozen);
  }

  /** About how many bytes the flush under way holds in memory; 0 when there is none. */
  get flushingBytes(): number {
    return bytesOf(this.#flushing ?? []);
  }

  /** About how much all rows that are not committed yet will add to Backend.dataBytes. */
  get dataBytes(): number {
    return this.#active.dataBytes + dataBytesOf(this.#frozen) + dataBytesOf(this.#flushing ?? []);
  }

  get flushing(): boolean {
    return this.#flushing !== undefined;
  }

  /** How many flushes have ended since the buffer was made. */
  get flushes(): number {
    return this.#flushes;
  }

  /** Views of the backend that are open: that of the present reads, and those that snapshots still hold. */
  get views(): number {
    return this.#views;
  }

  /** All that the backend may not have yet, newest first. Not to be kept: they change. */
  get layers(): readonly Layer[] {
    return this.#reader.layers;
  }

  /** How many layers a read may have to look at. */
  get layerCount(): number {
    return this.#reader.layers.length;
  }

  /** The snapshots not released yet, oldest first. Each holds pages of the backend back: see Snapshot.age. */
  pins(): IterableIterator<Snapshot> {
    return this.#pins.values();
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    return this.#reader.get(table, key);
  }

  visit(table: Table, key: Uint8Array, visitor: ValueVisitor): boolean {
    return this.#reader.visit(table, key, visitor);
  }

  /** Invalid after the next put, delete or flush; to be closed all the same, before the flush ends. */
  cursor(table: Table): ScanCursor {
    return this.#reader.cursor(table);
  }

  last(table: Table, before?: Uint8Array): { key: Uint8Array; value: Uint8Array } | undefined {
    return this.#reader.last(table, before);
  }

  /** Neither `key` nor `value` may change afterwards. */
  put(table: Table, key: Uint8Array, value: Uint8Array): void {
    assert(value !== DELETED, 'the mark of deleted rows put as a value');
    if (this.#activePins > 0) this.#freezePinned();
    this.#active.set(table, key, value);
  }

  delete(table: Table, key: Uint8Array): void {
    if (this.#activePins > 0) this.#freezePinned();
    this.#active.set(table, key, DELETED);
  }

  #openView(): SharedView {
    this.#views++;
    return new SharedView(this.#backend.view(), () => {
      this.#views--;
    });
  }

  /** Begins a large write. The stage's changes are invisible to other readers until it is published. */
  stage(): Stage {
    return new Stage((above) => this.#pin(above));
  }

  /** Makes all changes of a stage readable, and part of the next flush. Takes no time however many there are. */
  publish(stage: Stage): void {
    stage.close();
    this.#freeze();
    this.#frozen.unshift(...stage.layers.filter(({ rows }) => rows > 0));
    this.#restack();
  }

  /** Pins the current state until the snapshot is released. Nearly free unless writes follow. */
  pin(): Snapshot {
    return this.#pin([]);
  }

  #pin(above: readonly Layer[]): Snapshot {
    const base = this.#base;
    const active = this.#active;
    base.retain();
    this.#activePins++;
    const snapshot = new Snapshot(
      new LayeredReader([...above, active, ...this.#frozenStack()], base.view, base.cursors),
      () => this.#flushes,
      () => {
        this.#pins.delete(snapshot);
        if (this.#active === active) this.#activePins--;
        base.release();
      },
    );
    this.#pins.add(snapshot);
    return snapshot;
  }

  /** Registers a callback that writes rows kept elsewhere until now; called at the start of every flush. */
  onBeforeFlush(callback: () => void): void {
    this.#beforeFlush.push(callback);
  }

  /**
   * All that is pending as one batch for Backend.commit; undefined when nothing is. Later writes wait for the next flush.
   * endFlush() must follow before the next beginFlush(). Takes no time however much there is: nothing is moved or copied.
   * `isAwaited`: see Batch.
   */
  beginFlush(isAwaited?: () => boolean): Batch | undefined {
    assert(this.#flushing === undefined, 'flush begun while another is under way');
    for (const callback of this.#beforeFlush) callback();
    this.#freeze();
    if (this.#frozen.length === 0) return undefined;
    this.#flushing = this.#frozen;
    this.#frozen = [];
    return new LayersBatch(this.#flushing, isAwaited);
  }

  /** After the backend said that the batch is durable. */
  endFlush(): void {
    assert(this.#flushing !== undefined, 'flush ended that was not begun');
    this.#flushing = undefined;
    this.#flushes++;
    this.refreshBase();
  }

  /** Switches to a new view of the backend. The owner calls this after a defragmentation. */
  refreshBase(): void {
    const old = this.#base;
    this.#base = this.#openView();
    this.#restack();
    old.release();
  }

  /**
   * Call after the backend's contents were replaced. Discards all pending changes and reads the new state. Snapshots
   * pinned earlier keep their state. Not during a flush.
   */
  restart(): void {
    assert(this.#flushing === undefined, 'the state is replaced during a flush');
    this.#active = new MapLayer();
    this.#activePins = 0;
    this.#frozen = [];
    this.refreshBase();
  }

  /** Releases the view. All snapshots must have been released, and nothing may be read afterwards. */
  close(): void {
    assert(this.#pins.size === 0, 'closed while pinned', { pins: this.#pins.size });
    this.#base.release();
  }

  #freezePinned(): void {
    this.#freeze();
    this.#compactLayers();
  }

  /** Starts a new active layer, which no snapshot reads. */
  #freeze(): void {
    if (this.#active.rows > 0) this.#frozen.unshift(this.#active);
    this.#active = new MapLayer();
    this.#activePins = 0;
    this.#restack();
  }

  /** Merging only layers of like size moves each row O(log n) times between two flushes, however many pins there are. */
  #compactLayers(): void {
    const frozen = this.#frozen;
    const firstLarge = frozen.findIndex(isTooLargeToMerge);
    let mergeable = firstLarge === -1 ? frozen.length : firstLarge;
    if (mergeable <= FROZEN_LAYERS_MAX) return;
    for (; mergeable > 1; mergeable--) {
      const [top, below] = frozen as [Layer, Layer];
      if (isTooLargeToMerge(top) || (below.rows > 2 * top.rows && mergeable <= 2 * FROZEN_LAYERS_MAX)) break;
      frozen.splice(0, 2, mergeLayers(top, below));
    }
    this.#restack();
  }

  #frozenStack(): Layer[] {
    return [...this.#frozen, ...(this.#flushing ?? [])];
  }

  #restack(): LayeredReader {
    this.#reader = new LayeredReader([this.#active, ...this.#frozenStack()], this.#base.view, this.#base.cursors);
    return this.#reader;
  }
}

function isTooLargeToMerge({ rows, bytes }: Layer): boolean {
  return rows > MERGED_ROWS_MAX || bytes > MERGED_BYTES_MAX;
}

function bytesOf(layers: readonly Layer[]): number {
  return layers.reduce((sum, layer) => sum + layer.bytes, 0);
}

function dataBytesOf(layers: readonly Layer[]): number {
  return layers.reduce((sum, layer) => sum + layer.dataBytes, 0);
}
