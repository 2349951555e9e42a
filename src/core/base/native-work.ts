/**
 * Counts the calls that an add-on is running in libuv's thread pool. Node does not list them among its active
 * resources, but process.exit() waits for them (platform/end-process.ts).
 */
let running = 0;

/** Counts a call as running until the returned callback is called in place of `done`. */
export function trackNativeWork<T>(done: (result: T) => void): (result: T) => void {
  running++;
  return (result) => {
    running--;
    done(result);
  };
}

export function hasNativeWork(): boolean {
  return running > 0;
}
