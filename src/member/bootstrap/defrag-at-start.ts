/** --bootstrap-defrag-threshold-megabytes: defragments the database before the member serves. */
import type { Backend, CopyCheck } from '#core/mvcc/backend.ts';
import type { Logger } from '#core/ports/logger.ts';

const MEGABYTE_BYTES = 1024 ** 2;

/** Defragments if that frees at least the threshold; 0 disables it. A failure is only logged. */
export async function defragAtStart(
  backend: Backend,
  thresholdMegabytes: number,
  logger: Logger,
  check?: CopyCheck,
  signal?: AbortSignal,
): Promise<void> {
  if (thresholdMegabytes === 0) return;
  const before = backend.sizeBytes();
  const fields = {
    'size-before': before,
    'in-use': backend.sizeInUseBytes(),
    'threshold-megabytes': thresholdMegabytes,
  };
  if (before - backend.sizeInUseBytes() < thresholdMegabytes * MEGABYTE_BYTES) {
    logger.info('Skipping defragmentation', fields);
    return;
  }
  signal?.throwIfAborted();
  // The backend cannot be closed before it has called back, so this waits even after an abort.
  const abort = (): void => void backend.abortDefragment?.();
  signal?.addEventListener('abort', abort);
  const error = await new Promise<Error | undefined>((resolve) => backend.defragment(resolve, check));
  signal?.removeEventListener('abort', abort);
  signal?.throwIfAborted();
  // The file is intact, and the volumes of all members may lack the space for a copy.
  if (error !== undefined) return logger.warn('failed to defragment at the start', { error: error.message });
  logger.info('finished defragmenting at the start', { ...fields, 'size-after': backend.sizeBytes() });
}
