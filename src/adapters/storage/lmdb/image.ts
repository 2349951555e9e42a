/** A data file as one commit left it. LMDB never changes a page that an open view can reach, so the file itself can be read. */
import { closeSync, openSync } from 'node:fs';
import type { BackendImage, BackendView } from '#core/mvcc/backend.ts';
import { readHead } from './file-header.ts';
import { readFully } from './page-format.ts';

export class LmdbImage implements BackendImage {
  readonly view: BackendView;
  readonly sizeBytes: number;
  readonly #fd: number;
  /** A copy of the meta pages, which do change: every commit overwrites one of them. */
  readonly #head: Uint8Array;

  /** `openView` opens a view of the newest commit in the file at `path`. No commit may be in flight. */
  constructor(path: string, openView: () => BackendView) {
    this.#fd = openSync(path, 'r');
    try {
      const { head, sizeBytes } = readHead(this.#fd);
      this.#head = head;
      this.sizeBytes = sizeBytes;
      this.view = openView();
    } catch (error) {
      closeSync(this.#fd);
      throw error;
    }
  }

  read(into: Uint8Array, position: number): void {
    // Free pages at the end may never have been written.
    into.fill(0, readFully(this.#fd, into, position));
    if (position < this.#head.length) into.set(this.#head.subarray(position, position + into.length));
  }

  close(): void {
    closeSync(this.#fd);
    this.view.close();
  }
}
