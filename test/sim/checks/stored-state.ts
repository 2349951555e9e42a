/** No database commit and no snapshot for a peer holds an entry that the member's own WAL could lose in a crash. */
import { must } from '#core/base/assert.ts';
import type { SimProcess } from '../world/sim-node.ts';
import { Violation } from '../world/violation.ts';
import type { DiskLog } from './disk-log.ts';

export function followStoredState(process: SimProcess, disk: DiskLog): void {
  const { state, server } = must(process.member, 'opened member');
  const { buffer, backend } = state;
  const check = (what: string, index: number): void => {
    if (!process.alive || index <= disk.durableIndex) return;
    const details = `${process.name} has ${what} at ${index}, and is durable up to ${disk.durableIndex}`;
    process.fail(new Violation('ahead of the WAL', details));
  };
  let frozenIndex = 0;
  const beginFlush = buffer.beginFlush.bind(buffer);
  buffer.beginFlush = (isAwaited) => {
    frozenIndex = server.applyLoop.appliedIndex;
    return beginFlush(isAwaited);
  };
  const commit = backend.commit.bind(backend);
  backend.commit = (batch, done) => {
    check('a commit', frozenIndex);
    commit(batch, done);
  };
  const { transport } = server;
  const sendSnapshot = transport.sendSnapshot.bind(transport);
  transport.sendSnapshot = (message, source) => {
    check('a snapshot', must(message.snapshot?.metadata, 'snapshot metadata').index);
    sendSnapshot(message, source);
  };
}
