/** All rows of a MemoryBackend as the bytes of a file. */
import { concatBytes, getUint32BE, putUint32BE } from '#core/base/bytes.ts';
import { ALL_TABLES, type BackendImage, type BackendView, type Batch, WriteBatch } from '#core/mvcc/backend.ts';

/** Distinguishes an image from the file of an open simulated database, which holds a small number. */
const MAGIC = 0xff;

export function imageOf(view: BackendView): BackendImage {
  const parts: Uint8Array[] = [Uint8Array.of(MAGIC)];
  for (const [at, table] of ALL_TABLES.entries()) {
    const cursor = view.cursor(table);
    for (let isRow = cursor.seek(Uint8Array.of(0)); isRow; isRow = cursor.next()) {
      const { key, value } = cursor;
      const head = new Uint8Array(9);
      head[0] = at;
      putUint32BE(head, 1, key.length);
      putUint32BE(head, 5, value.length);
      parts.push(head, key, value);
    }
  }
  const bytes = concatBytes(...parts);
  return {
    view,
    sizeBytes: bytes.length,
    read: (into, position) => into.set(bytes.subarray(position, position + into.length)),
    close: () => view.close(),
  };
}

export function isImage(bytes: Uint8Array): boolean {
  return bytes[0] === MAGIC;
}

export function rowsOf(image: Uint8Array): Batch {
  const batch = new WriteBatch();
  for (let at = 1; at < image.length;) {
    const keyEnd = at + 9 + getUint32BE(image, at + 1);
    const valueEnd = keyEnd + getUint32BE(image, at + 5);
    const table = ALL_TABLES[image[at] as number];
    if (table === undefined) throw new Error(`no table ${image[at]}`);
    batch.put(table, image.slice(at + 9, keyEnd), image.slice(keyEnd, valueEnd));
    at = valueEnd;
  }
  return batch;
}
