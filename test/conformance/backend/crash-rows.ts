/** The row layout shared by crash-child.ts and crash.long.test.ts. */
import type { Backend } from '#core/mvcc/backend.ts';

export const INDEX_KEY: Uint8Array = Buffer.from('index');
/** The number of most recent batches whose rows are retained. */
export const KEPT = 20;

export function batchRows(n: number): number {
  return n % 17 === 0 ? 3000 : n % 40;
}

/** Every seventh key is long. */
export function batchRowKey(n: number, i: number): Uint8Array {
  const key = `${String((i * 7919) % 10_007).padStart(5, '0')}/${n}`;
  return Buffer.from(i % 7 === 3 ? `${'x'.repeat(1500)}${key}` : key);
}

/** The number of the latest batch, or 0 if there is none. */
export function readIndex(backend: Backend): number {
  const view = backend.view();
  const index = view.get('meta', INDEX_KEY);
  view.close();
  return index === undefined ? 0 : Number(Buffer.from(index).toString());
}
