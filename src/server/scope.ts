/**
 * The owner of whatever a start opens. One list serves a failed start, a cancelled start and a stop.
 *
 * Register each resource as soon as it is open, and pass `signal` to every wait. To cancel a start, abort its scope,
 * let the start reject, and then close the scope. Nothing is then closed while a step still uses it.
 */

type Close = () => unknown;
type Resource = { stop(): unknown } | { close(): unknown } | undefined;

export class Scope {
  readonly #aborter = new AbortController();
  readonly #closes = new Set<Close>();
  /** Detaches this scope from the signal or scope above it. */
  readonly #detach: (() => void)[] = [];
  #closed: Promise<void> | undefined;

  /** The scope is aborted with `parent`, but only close() closes it. */
  constructor(parent?: AbortSignal) {
    if (parent === undefined) return;
    const abort = (): void => this.abort(parent.reason);
    if (parent.aborted) abort();
    parent.addEventListener('abort', abort);
    this.#detach.push(() => parent.removeEventListener('abort', abort));
  }

  /** Aborted by abort(), by close(), and with the parent. */
  get signal(): AbortSignal {
    return this.#aborter.signal;
  }

  /** Registers the function that closes a resource. close() awaits its result. */
  defer(close: Close): void {
    if (this.#closed !== undefined) throw new Error('cannot add a resource to a closed scope');
    this.#closes.add(() => close());
  }

  /** Registers each resource's stop(), or else its close(). Returns the first resource. */
  own<T extends Resource>(first: T, ...more: Resource[]): T {
    for (const resource of [first, ...more])
      if (resource !== undefined) this.defer(() => ('stop' in resource ? resource.stop() : resource.close()));
    return first;
  }

  /** A scope that can be closed early. Otherwise it closes at the position in this scope where it was created. */
  child(): Scope {
    if (this.#closed !== undefined) throw new Error('cannot add a resource to a closed scope');
    const child = new Scope(this.signal);
    const close = (): Promise<void> => child.close();
    this.#closes.add(close);
    child.#detach.push(() => this.#closes.delete(close));
    return child;
  }

  /** Runs `open`, and closes this scope if it fails. The error of `open` takes precedence over one of closing. */
  async closeOnFailure<T>(open: () => Promise<T>): Promise<T> {
    try {
      return await open();
    } catch (error) {
      await this.close().catch(() => {});
      throw error;
    }
  }

  /** Ends every wait that obeys the signal. Closes nothing. */
  abort(reason: unknown = new Error('the member is stopping')): void {
    this.#aborter.abort(reason);
  }

  /**
   * Aborts, and closes the resources one at a time, the newest first. A failure does not keep the others open: the
   * first error is thrown at the end. Further calls return the same promise.
   */
  close(): Promise<void> {
    if (this.#closed === undefined) {
      const closed = Promise.withResolvers<void>();
      this.#closed = closed.promise;
      this.#closeAll().then(closed.resolve, closed.reject);
    }
    return this.#closed;
  }

  async #closeAll(): Promise<void> {
    this.abort();
    const errors: unknown[] = [];
    for (const close of [...this.#closes].reverse()) {
      try {
        const closing = close();
        // No other callback may run between consecutive synchronous closes.
        if (closing instanceof Promise) await closing;
      } catch (error) {
        errors.push(error);
      }
    }
    this.#closes.clear();
    for (const detach of this.#detach) detach();
    if (errors.length > 0) throw errors[0];
  }
}
