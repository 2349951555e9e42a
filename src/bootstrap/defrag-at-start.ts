/** --bootstrap-defrag-threshold-megabytes: defragments the database before the member serves. */
import type { Backend } from '../mvcc/backend.ts';
import type { Logger } from '../ports/logger.ts';

const MEGABYTE_BYTES = 1024 ** 2;

/** Defragments if that frees at least the threshold; 0 disables it. On failure it rejects and the file is unchanged. */
export async function defragAtStart(backend: Backend, thresholdMegabytes: number, logger: Logger): Promise<void> {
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
  await new Promise<void>((resolve, reject) => {
    backend.defragment((error) => (error === undefined ? resolve() : reject(error)));
  });
  logger.info('finished defragmenting at the start', { ...fields, 'size-after': backend.sizeBytes() });
}
