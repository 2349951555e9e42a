/** The messages between the main thread and the archive thread. */
import type { ReadableStream } from 'node:stream/web';
import type { Generation } from '../backup/catalog.ts';
import type { MergePeriods, MergeResult, Remains, RemovalRules } from '../backup/housekeeping.ts';
import type { BackupKey } from '../backup/key.ts';
import type { GenerationName } from '../backup/names.ts';

/** The thread's workerData. The thread responds to call 0 once it can open stores for this URL. */
export interface ArchiveTask {
  readonly url: string;
  readonly key: BackupKey | undefined;
}

export type ArchiveCall =
  | { readonly kind: 'list' }
  | {
      readonly kind: 'write';
      readonly name: string;
      readonly content: readonly Uint8Array[] | ReadableStream<Uint8Array>;
    }
  | { readonly kind: 'remove old'; readonly own: GenerationName; readonly rules: RemovalRules }
  | { readonly kind: 'merge'; readonly own: GenerationName; readonly rules: MergePeriods }
  | { readonly kind: 'device' }
  | { readonly kind: 'close' };

export type ToArchive =
  | { readonly id: number; readonly call: ArchiveCall }
  /** Aborts the call; `abort` is the reason. */
  | { readonly id: number; readonly abort: string };

export type ArchiveResult = number | Generation[] | Remains | MergeResult | undefined;

export type FromArchive =
  { readonly id: number; readonly result: ArchiveResult } | { readonly id: number; readonly error: string };
