/**
 * The memory that clients and their pending writes share (ADR 13). Each use holds a permit of one lane.
 *
 * Every lane has a floor, and a limit: a share of what the other lanes leave. Lanes whose clients can wait get only half
 * of that, so they retreat as connections and calls arrive, which cannot wait.
 *
 * Invariants:
 * - While the pool stays below half and the process is not under pressure, no client waits for memory, is throttled or is
 *   evicted. Only `calls` and `standing` keep their limits then, because they protect V8's heap.
 * - A call that waits for its response's memory holds at most a permit of `requests`. Only `longReads` waits for other
 *   lanes, and it does not wait for `requests` while such a call is in its queue.
 * - A release wakes the waiters in the same event-loop iteration or the next.
 *
 * Only tests assert the invariants of the pool, its lanes and its evictor. A broken one delays or refuses a client, but
 * loses no data, so it must not stop a member.
 */
import { assert } from '#core/base/assert.ts';
import type { Clock } from '#core/ports/clock.ts';
import { AMPLE_MEMORY } from '../memory-plan.ts';
import { Evictor } from './evictor.ts';
import { Lane, type LaneOwner, type Permit } from './lane.ts';
import { Refusals } from './refusals.ts';

const MIB = 1024 ** 2;

/** A longer response belongs to the lane `longReads`. */
export const READ_BYTES_MAX = 2 * MIB;
/** A write stays in memory as its request and as its log entry. */
export const REQUEST_COPIES = 2;

/** A request of this size may hold a permit of `requests`. The gateway takes one by the size of the JSON, which is larger. */
const PERMITTED_REQUEST_BYTES_MIN = 32 * 1024;
/** Above this share of the pool, there is a shortage. */
const AMPLE_SHARE = 1 / 2;
const FLOOR_SHARE = 1 / 40;
const FLOOR_BYTES_MAX = 32 * MIB;
/** Lanes that can wait leave this share free. The events of the largest write need it, because a revision is never split. */
const HEADROOM_SHARE = 1 / 4;
/** While `calls` is full, each connection may still use an equal part of this many floors. */
const CALL_RESERVE_FLOORS = 4;
/**
 * `calls` may overdraw the pool by up to this share of it, for write buffers, socket buffers, and what the waiting lanes
 * have taken from the spare memory. A burst of large requests or responses would otherwise have small calls refused.
 */
const CALL_OVERDRAFT_SHARE = 1 / 4;
/**
 * Below PRESSURE_TO, pressure leaves `calls` this share of the pool. Large responses take the process there for moments,
 * and their clients can wait.
 */
const CALL_PRESSED_SHARE_MIN = 1 / 6;
/**
 * A long response may overdraw the pool by up to this share of it, for data on its way to other clients. That amount
 * changes from moment to moment, and would otherwise decide whether the response is refused.
 */
const RESPONSE_OVERDRAFT_SHARE = 1 / 8;
/** However full the pool is, one response of this many floors can be built. */
const RESPONSE_FLOORS_MIN = 3;
/**
 * `standing` may overdraw the pool up to this share, and up to twice as much without pressure. Otherwise a burst of
 * calls, or stalled clients, would lock out new connections such as health probes.
 */
const STANDING_SHARE_MIN = 1 / 4;
/**
 * TLS buffers may exceed the limit of `standing` by this share of the pool. That limit keeps memory for the other lanes,
 * and is reached before the process is under pressure.
 */
const TLS_OVERDRAFT_SHARE = 1 / 8;
/** Streaming calls count as standing while that lane is below half of the pool, and below this size. */
const STANDING_STREAMS_BYTES_MAX = 512 * MIB;
/** Memory that was charged without a wait exhausts the pool at this multiple of its size, or of the calls' maximum. */
const EXHAUSTED_FACTOR = 1.25;
/** While the process uses between these shares of its memory, what the lanes may borrow falls to PRESSED_SHARE. */
const PRESSURE_FROM = 0.7;
const PRESSURE_TO = 0.85;
const PRESSED_SHARE = 1 / 8;
/** Lanes that can wait retreat this much earlier, because the allocator keeps what they have once taken. */
const WAITING_PRESSURE_LEAD = 0.1;
/** In a shortage, a connection's unread data falls to UNREAD_BYTES_MIN as socket buffers grow between these shares. */
const SOCKETS_FROM = 1 / 8;
const SOCKETS_TO = 1 / 2;
const UNREAD_SHARE = 1 / 64;
const UNREAD_BYTES_MIN = 32 * 1024;
/** A client that has just read promptly may have this share of the pool unread, times the distance to PRESSURE_TO. */
const PROMPT_UNREAD_SHARE = 1 / 16;
const TURNOVER_BYTES = MIB;

interface LaneRule {
  /** Of the memory that the other lanes leave. */
  readonly share: number;
  /** Caps the limit. More would only lengthen the queues behind the lane, at the page cache's cost. */
  readonly bytesMax: number;
  /** Whether clients wait at the limit. Otherwise they are refused. */
  readonly waits: boolean;
}

/** A segment of a response, which many streams may have queued. */
interface Sized {
  readonly length: number;
}

export class MemoryPool implements LaneOwner {
  readonly isChecked: boolean = Boolean(process.env['QUORATE_CHECK_POOL']);
  readonly #rules = new Map<Lane, LaneRule>();
  /** Connections, their write buffers, streaming calls, watches and leases. */
  readonly standing = this.#addLane({ share: 15 / 16, bytesMax: Infinity, waits: false });
  /** Open calls, with their requests up to 64 KiB. */
  readonly calls = this.#addLane({ share: 7 / 8, bytesMax: 768 * MIB, waits: false });
  /** Larger requests, until their response. */
  readonly requests = this.#addLane({ share: 1 / 2, bytesMax: 256 * MIB, waits: true });
  /** Responses up to READ_BYTES_MAX. */
  readonly reads = this.#addLane({ share: 1 / 2, bytesMax: 256 * MIB, waits: true });
  /** The chunks of huge ranges. In `reads`, a short list would wait for one chunk of each. */
  readonly chunks = this.#addLane({ share: 1 / 2, bytesMax: 256 * MIB, waits: true });
  /** Longer responses that are built whole. */
  readonly longReads = this.#addLane({ share: 1 / 2, bytesMax: 768 * MIB, waits: true });
  /** Undelivered watch events. */
  readonly events = this.#addLane({ share: 1 / 2, bytesMax: 256 * MIB, waits: true });
  readonly lanes: readonly Lane[] = [...this.#rules.keys()];
  /** The part of `standing` that connections take for large writes to their sockets. */
  readonly writeBuffers: Permit = this.standing.charge();
  /** Further write buffers, taken from the spare memory. */
  readonly spareWriteBuffers: Permit = this.standing.charge();
  /** The part of `standing` that TLS keeps for each connection. Like writeBuffers, it is outside V8's heap. */
  readonly tlsBuffers: Permit = this.standing.charge();
  readonly refusals: Refusals;
  readonly evictor: Evictor;
  /** Called after every TURNOVER_BYTES of garbage. */
  onTurnover: (() => void) | undefined;
  /** Whether the process is about to reach its memory limit, even without its garbage. It may force a collection. */
  isProcessFull = (): boolean => false;
  /** How far prompt reading may raise a connection's unreadBytesMax. */
  promptUnreadBytesMax = 0;
  #unreadBytesMax = Infinity;
  readonly #clock: Clock;
  #sizeBytes: number;
  /** Limit on each lane that consists of objects, and not of buffers. */
  #objectBytesMax = Infinity;
  #usedBytes = 0;
  /** Memory of clients that has no permit: the kernel's socket buffers, and proposals that peers have forwarded. */
  #outsideBytes = 0;
  /** From 1 down to PRESSED_SHARE. */
  #lentShare = 1;
  #waitingLentShare = 1;
  readonly #buffers = new Map<Sized, { readonly permit: Permit; users: number }>();
  /** Responses of this event-loop iteration that no transport has queued yet. */
  readonly #built = new Map<Lane, Permit>();
  #waiters = 0;
  #isWakeDue = false;
  #turnoverBytes = 0;

  constructor(clock: Clock, sizeBytes = AMPLE_MEMORY.poolBytes, refusals = new Refusals()) {
    this.#clock = clock;
    this.#sizeBytes = sizeBytes;
    this.refusals = refusals;
    this.evictor = new Evictor(this, clock);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  get floorBytes(): number {
    return Math.min(this.#sizeBytes * FLOOR_SHARE, FLOOR_BYTES_MAX);
  }

  /** What can be granted before a shortage begins. Negative in a shortage. */
  get spareBytes(): number {
    if (this.#waitingLentShare < 1) return -Infinity;
    return this.#sizeBytes * AMPLE_SHARE - this.#usedBytes - this.#outsideBytes - this.claimedBytes;
  }

  /** What one connection may have in the kernel's send buffer. */
  get unreadBytesMax(): number {
    return this.spareBytes > 0 ? Infinity : this.#unreadBytesMax;
  }

  /** What no lane uses or keeps as its floor. Negative while the pool is overdrawn. */
  get freeBytes(): number {
    const { floorBytes } = this;
    let bytes = this.#sizeBytes - this.#outsideBytes;
    for (const lane of this.lanes) bytes -= Math.max(lane.usedBytes, floorBytes);
    // The floor of `chunks` overdraws the pool. It would otherwise lower responseBytesMax, which clients rely on.
    return bytes + floorBytes;
  }

  /** The largest response that can be built whole, once the lanes that wait have retreated to their floors. */
  get responseBytesMax(): number {
    const overdraftBytes = Math.min(this.#passingBytes, this.#sizeBytes * RESPONSE_OVERDRAFT_SHARE * this.#lentShare);
    return Math.floor(this.#wholeBytesMax(this.#returnableBytes + this.#surplusBytes + overdraftBytes));
  }

  /** What a long response needs while only the other lanes keep it waiting. They stop borrowing that much. */
  get claimedBytes(): number {
    return this.#waiters > 0 && this.longReads.usedBytes < this.floorBytes ? this.longReads.wantedBytes : 0;
  }

  /** Whether the member itself needs what the lanes hold beyond their limits. */
  get isPressed(): boolean {
    return this.#lentShare < 1;
  }

  /** Whether a new connection, already charged, may stay. */
  get admitsConnection(): boolean {
    return this.standing.usedBytes < this.standing.limitBytes + (this.isPressed ? 0 : this.#tlsOverdraftBytes);
  }

  /** Watches may take a little more than connections, so that a crowd of those does not lock out the open ones. */
  get watchLimitBytes(): number {
    return this.standing.limitBytes + this.#tlsOverdraftBytes + this.floorBytes;
  }

  get admitsWatch(): boolean {
    return this.standing.usedBytes < this.watchLimitBytes;
  }

  /** Whether a connection that holds `bytes` for its other calls may begin one more. */
  admitsCall(connection: unknown, bytes: number): boolean {
    if (!this.calls.isFull || bytes * this.evictor.holders <= CALL_RESERVE_FLOORS * this.floorBytes) return true;
    this.evictor.noteRefusal(connection);
    return false;
  }

  /** A streaming call may be idle for any time. Without this permit it counts among the calls, which bounds a flood. */
  tryAddStream(bytes: number): Permit | undefined {
    const { standing } = this;
    const isCrowded = standing.usedBytes > Math.min(this.#sizeBytes / 2, STANDING_STREAMS_BYTES_MAX);
    return isCrowded || standing.isFull ? undefined : standing.charge(bytes);
  }

  /** For a connection whose granted uploads are blocked by waiting ones. Returns how many of its own were refused. */
  unblockUploads(connection: unknown): number {
    const { requests } = this;
    const leftBytes = (): number => this.freeBytes - (1 - this.#lentShare) * this.#sizeBytes;
    // A proxy may spread one client's uploads over many connections. Those may also be other clients', so none is refused.
    const lentBytes = requests.bytesOf(connection) + requests.wantedBytes;
    const refused = requests.settle(connection, leftBytes());
    requests.lend(Math.min(lentBytes, leftBytes()));
    return refused;
  }

  laneOfResponse(bytes: number, isChunk = false): Lane {
    if (bytes > READ_BYTES_MAX) return this.longReads;
    return isChunk ? this.chunks : this.reads;
  }

  /** Counts a response until its transport retains it. A batch of reads runs before a transport sees any of them. */
  noteBuilt(bytes: number, lane: Lane = this.laneOfResponse(bytes)): void {
    const permit = this.#built.get(lane) ?? lane.charge();
    permit.resize(permit.bytes + bytes);
    this.#built.set(lane, permit);
    this.#wakeSoon();
  }

  /** Counts a buffer once, however many streams have it queued, as when one event goes to many watchers. */
  retain(buffer: Sized, lane: Lane): void {
    const known = this.#buffers.get(buffer);
    if (known !== undefined) {
      known.users++;
      return;
    }
    const built = this.#built.get(lane);
    built?.resize(Math.max(0, built.bytes - buffer.length));
    this.#buffers.set(buffer, { permit: lane.charge(buffer.length), users: 1 });
  }

  release(buffer: Sized): void {
    const known = this.#buffers.get(buffer);
    if (this.isChecked) assert(known !== undefined, 'a buffer is released but not retained', { bytes: buffer.length });
    if (known === undefined || --known.users > 0) return;
    known.permit.release();
    this.#buffers.delete(buffer);
  }

  /** Whether the lane holds so much without a permit's wait that the member is in danger. */
  isExhaustedBy(lane: Lane): boolean {
    if (this.#usedBytes - this.#surplusBytes > EXHAUSTED_FACTOR * this.#sizeBytes) return lane.isFull;
    const { waits, bytesMax } = this.#ruleOf(lane);
    return !waits && lane.usedBytes > EXHAUSTED_FACTOR * bytesMax;
  }

  resize(sizeBytes: number, objectBytesMax = Infinity): void {
    this.#sizeBytes = sizeBytes;
    this.#objectBytesMax = objectBytesMax;
    this.#wakeSoon();
    this.evictor.watch();
  }

  /**
   * `share` is the part of the memory limit that the kernel cannot evict. The plan cannot count the allocator's
   * fragmentation, or what snapshots pin, so clients wait sooner to make up for them.
   */
  noteProcessUse(share: number, socketBytes = 0, forwardedBytes = 0): void {
    this.#lentShare = lentShareAt(share);
    this.#waitingLentShare = lentShareAt(share + WAITING_PRESSURE_LEAD);
    this.#outsideBytes = socketBytes + forwardedBytes;
    const leftBytes =
      socketBytes > SOCKETS_FROM * this.#sizeBytes ? SOCKETS_TO * this.#sizeBytes - socketBytes : Infinity;
    this.#unreadBytesMax = Math.max(UNREAD_BYTES_MIN, leftBytes * UNREAD_SHARE);
    this.promptUnreadBytesMax = Math.max(0, PRESSURE_TO - share) * this.#sizeBytes * PROMPT_UNREAD_SHARE;
    if (this.#waiters > 0) this.#wakeSoon();
    if (this.isPressed) this.evictor.watch();
  }

  /**
   * Records buffers that no limit counts: what was read from a socket, and responses that were dropped. One event-loop
   * iteration may read 2 MiB from every socket, and run thousands of reads.
   */
  noteGarbage(bytes: number): void {
    this.#turnoverBytes += bytes;
    if (this.#turnoverBytes < TURNOVER_BYTES) return;
    this.#turnoverBytes = 0;
    this.onTurnover?.();
  }

  // ---- LaneOwner ----

  /** What a lane may grant beyond its limit, so that light clients pass heavy ones. */
  get overtakingBytes(): number {
    return this.isPressed ? 0 : this.freeBytes - this.#keptBytes;
  }

  spareBytesOf(lane: Lane): number {
    return this.#ruleOf(lane).waits ? this.spareBytes : -Infinity;
  }

  limitOf(lane: Lane): number {
    const { share, bytesMax, waits } = this.#ruleOf(lane);
    const leftBytes = this.freeBytes + this.#borrowedBy(lane) - (waits ? this.#keptBytes : 0);
    const shareBytes = Math.max(0, leftBytes) * share;
    if (waits) return Math.min(this.floorBytes + shareBytes * this.#waitingLentShare, bytesMax);
    if (lane === this.standing) return this.#standingLimit(shareBytes);
    return Math.min(this.#callsLimit(shareBytes), bytesMax, this.#objectBytesMax);
  }

  solePermitBytesMax(lane: Lane): number {
    // Only a long response has no limit on its size.
    if (lane !== this.longReads) return Infinity;
    const bytes = this.#wholeBytesMax(this.#borrowedBy(lane));
    // If the others have nothing left to return, a wait would never end. The read checks responseBytesMax itself.
    // A crowd keeps its lane up to one permit above the floor.
    const unreturnedBytes = this.floorBytes + Math.min(this.#borrowedBy(this.chunks), READ_BYTES_MAX);
    // A waiter keeps its request's permit, and so do the large writes that wait for their turn behind it.
    const blockedBytes = lane.hasWaiterHolding(PERMITTED_REQUEST_BYTES_MIN) ? this.#borrowedBy(this.requests) : 0;
    return bytes + unreturnedBytes >= this.#wholeBytesMax(this.#returnableBytes - blockedBytes) ? Infinity : bytes;
  }

  changed(byBytes: number): void {
    this.#usedBytes += byBytes;
    if (byBytes > 0) this.evictor.watch();
    else if (this.#waiters > 0) this.#wakeSoon();
  }

  waitersChanged(by: number): void {
    this.#waiters += by;
    this.#wakeSoon();
    this.evictor.watch();
  }

  /** What the lanes that can wait hold beyond their floors. */
  get #returnableBytes(): number {
    return this.lanes.reduce((sum, lane) => sum + (this.#ruleOf(lane).waits ? this.#borrowedBy(lane) : 0), 0);
  }

  /** Data on its way to or from clients. */
  get #passingBytes(): number {
    return this.writeBuffers.bytes + this.#outsideBytes;
  }

  /** TLS cannot return the write buffers that it took from the spare memory, so only pressure lets them cause a refusal. */
  get #surplusBytes(): number {
    return this.spareWriteBuffers.bytes * this.#lentShare;
  }

  /** The waiting lanes could hold the first part without spare memory. Pressure ends the overdraft. */
  get #callOverdraftBytes(): number {
    if (this.isPressed) return 0;
    const shareBytes = this.#sizeBytes * CALL_OVERDRAFT_SHARE;
    const returnableBytes = this.#returnableBytes;
    const bufferBytes = Math.max(0, returnableBytes - shareBytes) + this.#passingBytes + this.#surplusBytes;
    // Together with a long response's overdraft, it would exhaust the pool.
    const takenBytes = Math.max(
      0,
      this.longReads.usedBytes - this.#wholeBytesMax(returnableBytes + this.#surplusBytes),
    );
    return Math.max(0, Math.min(bufferBytes, shareBytes - takenBytes));
  }

  get #tlsOverdraftBytes(): number {
    const heapLeftBytes = this.#standingBytesMax - this.standing.limitBytes;
    return Math.min(this.tlsBuffers.bytes, this.#sizeBytes * TLS_OVERDRAFT_SHARE, heapLeftBytes);
  }

  /** What V8's heap allows, plus the buffers outside it. */
  get #standingBytesMax(): number {
    return this.#objectBytesMax + this.writeBuffers.bytes + this.spareWriteBuffers.bytes + this.tlsBuffers.bytes;
  }

  /** The free memory that lanes which can wait must leave. */
  get #keptBytes(): number {
    return Math.max(this.claimedBytes, this.#sizeBytes * HEADROOM_SHARE);
  }

  #callsLimit(shareBytes: number): number {
    const leastBytes = this.#lentShare > PRESSED_SHARE ? this.#sizeBytes * CALL_PRESSED_SHARE_MIN : 0;
    const lentBytes = Math.max(shareBytes * this.#lentShare, Math.min(shareBytes, leastBytes));
    return this.floorBytes + lentBytes + this.#callOverdraftBytes;
  }

  /** Pressure does not reduce the share: the allocator may keep freed memory for good, which must not lock out clients. */
  #standingLimit(shareBytes: number): number {
    const leastBytes = this.#sizeBytes * STANDING_SHARE_MIN * (1 + this.#lentShare);
    const bytes = Math.max(this.floorBytes + shareBytes, leastBytes) + this.#surplusBytes;
    return Math.min(bytes, this.#standingBytesMax);
  }

  /** The largest response, once `returnedBytes` are free too. */
  #wholeBytesMax(returnedBytes: number): number {
    return Math.max(RESPONSE_FLOORS_MIN * this.floorBytes, this.floorBytes + this.freeBytes + returnedBytes);
  }

  #addLane(rule: LaneRule): Lane {
    const lane = new Lane(this);
    this.#rules.set(lane, rule);
    return lane;
  }

  #ruleOf(lane: Lane): LaneRule {
    return this.#rules.get(lane) as LaneRule;
  }

  #borrowedBy(lane: Lane): number {
    return Math.max(0, lane.usedBytes - this.floorBytes);
  }

  /** Not at once, because a release may happen in the middle of a frame or of a delivery. */
  #wakeSoon(): void {
    if (this.#isWakeDue) return;
    this.#isWakeDue = true;
    this.#clock.soon(() => {
      for (const permit of this.#built.values()) permit.release();
      this.#isWakeDue = false;
      for (const lane of this.lanes) lane.serve();
      // A grant or a release during this round has scheduled another one.
      if (this.isChecked && !this.#isWakeDue) this.#checkServed();
    });
  }

  /** Call once every lane has granted all that it can. */
  #checkServed(): void {
    const { usedBytes, spareBytes, floorBytes } = this;
    const lanesBytes = this.lanes.reduce((sum, lane) => sum + lane.usedBytes, 0);
    // Permits may have fractional sizes, whose sums are rounded.
    assert(Math.abs(lanesBytes - usedBytes) < 1, 'the pool has miscounted its bytes', { usedBytes, lanesBytes });
    // A release wakes the lanes only if this count is right.
    const waiters = this.lanes.reduce((sum, lane) => sum + lane.waiters, 0);
    assert(waiters === this.#waiters, 'the pool has miscounted its waiters', { waiters, counted: this.#waiters });
    for (const lane of this.lanes) {
      const { wantedBytes } = lane;
      if (wantedBytes === 0 || !this.#ruleOf(lane).waits) continue;
      const numbers = { lane: this.lanes.indexOf(lane), wantedBytes, laneBytes: lane.usedBytes, spareBytes };
      assert(wantedBytes > spareBytes, 'a client waits for spare memory', numbers);
      // From half of the floor on, the waiter's own connection may hold half of the limit.
      const waitsForOwnLane = lane.usedBytes >= floorBytes / 2;
      assert(waitsForOwnLane || this.#mayWaitForOthers(lane), 'a client waits for no memory that can return', numbers);
    }
  }

  #mayWaitForOthers(lane: Lane): boolean {
    if (lane !== this.longReads) return false;
    const isBlocked = (other: Lane): boolean =>
      other === this.requests && lane.hasWaiterHolding(PERMITTED_REQUEST_BYTES_MIN);
    return this.lanes.some((other) => this.#ruleOf(other).waits && this.#borrowedBy(other) > 0 && !isBlocked(other));
  }
}

function lentShareAt(processShare: number): number {
  const pressure = Math.min(Math.max((processShare - PRESSURE_FROM) / (PRESSURE_TO - PRESSURE_FROM), 0), 1);
  return 1 - pressure * (1 - PRESSED_SHARE);
}
