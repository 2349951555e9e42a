/** A worker process that runs the batches that its parent sends, until the parent disconnects. */
import { type BatchOrder, runBatch } from './batch.ts';

process.on('message', (order) => {
  void runBatch(order as BatchOrder).then((result) => process.send?.(result));
});
