/** Frees the memory left by a burst of reads, shortly after the burst. */

const TIDY_MS = 5000;

/** `tidy` returns whether it should be called again. The returned function starts the timer unless it is running. */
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
