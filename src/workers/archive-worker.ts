/** Entry point of the worker thread that archive-thread.ts starts. */
import { parentPort, workerData } from 'node:worker_threads';
import { messageOf } from '../base/thrown.ts';
import { NodeClock } from '../platform/node-clock.ts';
import { StoreArchive, type Archive } from '../backup/archive.ts';
import type { ArchiveCall, ArchiveResult, ArchiveTask, FromArchive, ToArchive } from './archive-messages.ts';
import { storeOpener } from '../backup/open-store.ts';

const { url, key } = workerData as ArchiveTask;
const running = new Map<number, AbortController>();

function run(archive: Archive, call: ArchiveCall, signal: AbortSignal): Promise<ArchiveResult> {
  switch (call.kind) {
    case 'list':
      return archive.list(signal);
    case 'write':
      return archive.write(call.name, call.content, signal);
    case 'remove old':
      return archive.removeOld(call.own, call.rules, signal);
    case 'merge':
      return archive.merge(call.own, call.rules, signal);
    case 'device':
      return archive.device(signal);
    case 'close':
      return archive.close().then(() => undefined);
  }
}

async function respond(id: number, result: Promise<ArchiveResult>): Promise<void> {
  const message = await result.then(
    (value): FromArchive => ({ id, result: value }),
    (error: unknown): FromArchive => ({ id, error: messageOf(error) }),
  );
  // oxlint-disable-next-line unicorn/require-post-message-target-origin
  parentPort?.postMessage(message);
}

async function begin(): Promise<undefined> {
  const archive = new StoreArchive({ openStore: await storeOpener(url), key, clock: new NodeClock() });
  parentPort?.on('message', (message: ToArchive) => {
    const { id } = message;
    if ('abort' in message) {
      running.get(id)?.abort(new Error(message.abort));
      return;
    }
    const abort = new AbortController();
    running.set(id, abort);
    void respond(id, run(archive, message.call, abort.signal)).finally(() => running.delete(id));
  });
}

await respond(0, begin());
