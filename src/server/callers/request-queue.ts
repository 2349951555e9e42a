/** Serializes the pipelined requests of each connection, and limits how many may wait. */
const WAITING_MAX = 64;

interface Pipeline {
  /** Resolves when the latest request has finished. */
  last: Promise<void>;
  size: number;
}

export class RequestQueue {
  readonly #pipelines = new WeakMap<object, Pipeline>();

  /**
   * Queues a request; `over` must resolve when it has finished. Returns a promise that resolves once the earlier
   * requests have finished, or undefined if there are none. Returns false if too many are waiting: close the connection
   * then.
   */
  enter(connection: object, over: Promise<void>): Promise<void> | undefined | false {
    const pipeline = this.#pipelines.get(connection) ?? { last: Promise.resolve(), size: 0 };
    if (pipeline.size > WAITING_MAX) return false;
    this.#pipelines.set(connection, pipeline);
    const before = pipeline.size === 0 ? undefined : pipeline.last;
    pipeline.size++;
    pipeline.last = Promise.all([before, over]).then(() => {
      pipeline.size--;
    });
    return before;
  }
}
