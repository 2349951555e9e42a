/**
 * Lists a page of the keys under a prefix. Keys that continue with the same path segment are one entry, a folder, and
 * the listing seeks past them. A page therefore costs at most two ranges per entry, however many keys there are.
 */
import { equalBytes, successor } from '#core/base/bytes.ts';
import { endOfPrefix, type Api } from './api.ts';
import type { KeyValue } from './key-value.ts';

export const ENTRIES_PER_PAGE = 50;
const SLASH = 0x2f;

export interface Folder {
  readonly prefix: Uint8Array;
  keys: number;
}

export interface ListRequest {
  readonly prefix: Uint8Array;
  /** Where the page begins. */
  readonly start: Uint8Array;
  readonly isFlat: boolean;
  /** 0: the current revision. */
  readonly revision: number;
  /**
   * The revision for the ranges that follow a large folder, or 0. Counting a range at a past revision can take a scan,
   * which would be repeated for each folder.
   */
  readonly seekRevision: number;
}

export interface Listing {
  readonly entries: readonly (KeyValue | Folder)[];
  /** Where the next page begins; undefined on the last. */
  readonly next: Uint8Array | undefined;
  /** The keys from `start` to the end of the prefix. */
  readonly keys: number;
  /** 0 if the entries are not all of one revision. */
  readonly revision: number;
}

export function isFolder(entry: KeyValue | Folder): entry is Folder {
  return 'prefix' in entry;
}

export async function listPage(api: Pick<Api, 'range'>, request: ListRequest): Promise<Listing> {
  const { prefix, start, isFlat, seekRevision } = request;
  const batch = { rangeEnd: endOfPrefix(prefix), limit: ENTRIES_PER_PAGE, keysOnly: true };
  let result = await api.range({ ...batch, key: start, revision: request.revision });
  const keys = result.count;
  let revision = request.revision || result.revision;
  const entries: (KeyValue | Folder)[] = [];
  for (;;) {
    for (const kv of result.kvs) {
      const folder = isFlat ? undefined : folderOf(kv.key, prefix);
      const last = entries.at(-1);
      if (folder !== undefined && last !== undefined && isFolder(last) && equalBytes(last.prefix, folder)) last.keys++;
      else if (entries.length === ENTRIES_PER_PAGE) return { entries, next: folder ?? kv.key, keys, revision };
      else entries.push(folder === undefined ? kv : { prefix: folder, keys: 1 });
    }
    const last = entries.at(-1);
    if (!result.more || last === undefined) return { entries, next: undefined, keys, revision };
    const key = isFolder(last) ? endOfPrefix(last.prefix) : successor(last.key);
    if (isFolder(last)) {
      revision = seekRevision;
      last.keys = (await api.range({ ...batch, key: last.prefix, rangeEnd: key, limit: 1, revision })).count;
    } else if (entries.length === ENTRIES_PER_PAGE) {
      return { entries, next: key, keys, revision };
    }
    result = await api.range({ ...batch, key, revision });
  }
}

/** Lists pages by their number. It remembers where each page begins, and reads the pages before one that it has not seen. */
export class Pager {
  readonly #request: Omit<ListRequest, 'start'>;
  readonly #starts: Uint8Array[];
  #keys = 0;

  constructor(request: Omit<ListRequest, 'start'>) {
    this.#request = request;
    this.#starts = [request.prefix];
  }

  /** `wanted` counts from 1. Beyond the end, it returns the last page. `keys` counts the whole prefix. */
  async page(api: Pick<Api, 'range'>, wanted: number): Promise<Listing & { readonly page: number }> {
    let { revision } = this.#request;
    for (let page = Math.min(wanted, this.#starts.length); ; page++) {
      const listing = await listPage(api, { ...this.#request, start: this.#starts[page - 1] as Uint8Array, revision });
      if (page === 1) this.#keys = listing.keys;
      if (listing.next !== undefined) this.#starts[page] = listing.next;
      if (page === wanted || listing.next === undefined) return { ...listing, keys: this.#keys, page };
      revision = listing.revision;
    }
  }
}

/** The prefixes that lead to `prefix`, shortest first, and including it if it ends with a slash. */
export function foldersAbove(prefix: Uint8Array): Uint8Array[] {
  const folders: Uint8Array[] = [];
  for (let folder = folderOf(prefix, new Uint8Array()); folder !== undefined; folder = folderOf(prefix, folder)) {
    folders.push(folder);
  }
  return folders;
}

/** A leading slash is part of the first segment. */
function folderOf(key: Uint8Array, prefix: Uint8Array): Uint8Array | undefined {
  const slash = key.indexOf(SLASH, Math.max(1, prefix.length));
  return slash < 0 ? undefined : key.subarray(0, slash + 1);
}
