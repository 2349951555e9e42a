/** Entry point of the worker thread that archive-thread.ts starts. */
import type { ReadableStream } from 'node:stream/web';
import { workerData } from 'node:worker_threads';
import { StoreArchive } from '../backup/archive.ts';
import type { MergePeriods, RemovalRules } from '../backup/housekeeping.ts';
import type { RestorableState } from '../backup/inspection.ts';
import type { BackupKey } from '../backup/key.ts';
import type { GenerationName } from '../backup/names.ts';
import type { CreateOptions } from '../backup/object-store.ts';
import { storeOpener } from '../backup/open-store.ts';
import { NodeClock } from '../platform/node-clock.ts';
import { serveCalls } from '../platform/worker-server.ts';

/** The thread's workerData. */
export interface ArchiveTask {
  readonly url: string;
  readonly key: BackupKey | undefined;
}

export interface ArchiveApi {
  readonly request:
    | { readonly kind: 'open' | 'list' | 'device' | 'close' }
    | {
        readonly kind: 'write';
        readonly name: string;
        readonly content: readonly Uint8Array[] | ReadableStream<Uint8Array>;
        readonly options: CreateOptions | undefined;
      }
    | { readonly kind: 'has' | 'remove'; readonly name: string }
    | { readonly kind: 'inspect'; readonly written: RestorableState | undefined }
    | { readonly kind: 'remove old'; readonly own: GenerationName; readonly rules: RemovalRules }
    | { readonly kind: 'merge'; readonly own: GenerationName; readonly rules: MergePeriods };
  /** The result of the Archive's method. */
  readonly result: unknown;
}

const { url, key } = workerData as ArchiveTask;
// An invalid URL ends the thread here, and the pending calls reject with that error.
const archive = new StoreArchive({ openStore: await storeOpener(url), key, clock: new NodeClock() });

serveCalls<ArchiveApi>((call, { signal }) => {
  switch (call.kind) {
    case 'open':
      return undefined;
    case 'list':
      return archive.list(signal);
    case 'write':
      return archive.write(call.name, call.content, signal, call.options);
    case 'has':
      return archive.has(call.name, signal);
    case 'remove':
      return archive.remove(call.name, signal);
    case 'remove old':
      return archive.removeOld(call.own, call.rules, signal);
    case 'merge':
      return archive.merge(call.own, call.rules, signal);
    case 'inspect':
      return archive.inspect(call.written, signal);
    case 'device':
      return archive.device(signal);
    case 'close':
      return archive.close();
  }
});
