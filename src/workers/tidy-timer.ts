/** Gives back the memory that a burst of reads has left, a while after it. */

const TIDY_MS = 5000;

/** `tidy` returns whether it wants to be called again. The function that is returned starts the timer, unless that runs. */
export function tidyTimer(tidy: () => boolean): () => void {
  let isRunning = false;
  const start = (): void => {
    if (isRunning) return;
    isRunning = true;
    setTimeout(() => {
      isRunning = false;
      if (tidy()) start();
    }, TIDY_MS).unref();
  };
  return start;
}
