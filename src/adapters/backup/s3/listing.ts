/**
 * Lists a bucket completely, or fails.
 *
 * ListObjectsV2 alone is not enough. SeaweedFS 4.18 reads one page's worth of entries from each directory, drops the delete markers among
 * them, and then moves on as if the directory had ended. The response looks complete, but any directory may lack its tail or be missing.
 * A reverse proxy can hide which server this is, so the listing is verified on every store except Amazon's: ListObjectVersions reads each
 * first-level directory from its last listed key. That costs one short response per directory on a correct store.
 */
import {
  HeadObjectCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  type ListObjectVersionsRequest,
} from '@aws-sdk/client-s3';
import type { ListCall, StoredObject } from '../object-store.ts';
import { PROBE_NAME } from './conditional-writes.ts';
import { S3Error, type Run, type S3Requests } from './requests.ts';

/** A page has up to 1,000 entries, and may have none. */
const PAGES_MAX = 5000;
const CONCURRENT_DIRECTORIES = 8;
/** Statuses of a store that does not implement ListObjectVersions, or does not permit it. */
const VERSIONS_UNAVAILABLE: ReadonlySet<number | undefined> = new Set([400, 403, 404, 405, 501]);

/** Yields nothing until the listing is complete: some stores return keys out of order or more than once. */
export async function* listObjects(requests: S3Requests, prefix: string, call: ListCall): AsyncGenerator<StoredObject> {
  const sizes = await new Listing(requests, prefix, call).read();
  for (const key of [...sizes.keys()].sort()) {
    const name = key.slice(requests.settings.prefix.length);
    if (name !== PROBE_NAME) yield { name, bytes: sizes.get(key) ?? 0 };
  }
}

class Listing {
  readonly #requests: S3Requests;
  /** Relative to the backup. */
  readonly #prefix: string;
  readonly #scope: { readonly Bucket: string; readonly Prefix: string };
  readonly #call: ListCall;
  /** Sizes of the objects found so far, by full key. */
  readonly #sizes = new Map<string, number>();
  /** The Server header of the latest ListObjectsV2 response. */
  #server = '';

  constructor(requests: S3Requests, prefix: string, call: ListCall) {
    const { Bucket, Key: Prefix } = requests.target(prefix);
    this.#requests = requests;
    this.#prefix = prefix;
    this.#scope = { Bucket, Prefix };
    this.#call = call;
  }

  async read(): Promise<ReadonlyMap<string, number>> {
    await this.#readObjects();
    if (this.#server !== 'AmazonS3') await this.#readTails();
    return this.#sizes;
  }

  /** Returns the directories, if there is a delimiter. */
  async #readObjects(Delimiter?: string): Promise<string[]> {
    const directories: string[] = [];
    let ContinuationToken: string | undefined;
    for (let page = 1; ; page++) {
      const command = new ListObjectsV2Command({ ...this.#scope, Delimiter, ContinuationToken });
      command.middlewareStack.add(
        (next) => async (args) => {
          const result = await next(args);
          this.#server = (result.response as { headers: Record<string, string> }).headers['server'] ?? '';
          return result;
        },
        { step: 'deserialize' },
      );
      const response = await this.#send((client, options) => client.send(command, options));
      for (const { Key, Size } of response.Contents ?? []) this.#add(Key, Size);
      directories.push(...(response.CommonPrefixes ?? []).flatMap(({ Prefix }) => Prefix ?? []));
      if (response.IsTruncated !== true) return directories;
      const next = response.NextContinuationToken;
      if (!next || next === ContinuationToken || page === PAGES_MAX) throw this.#endless();
      ContinuationToken = next;
    }
  }

  async #readTails(): Promise<void> {
    const { Prefix } = this.#scope;
    const lastKeys = new Map<string, string>();
    for (const key of [...this.#sizes.keys()].sort()) {
      lastKeys.set(key.slice(0, key.indexOf('/', Prefix.length) + 1) || Prefix, key);
    }
    try {
      await this.#readVersions({ Prefix, Delimiter: '/', KeyMarker: lastKeys.get(Prefix) });
    } catch (error) {
      if (!(error instanceof S3Error && VERSIONS_UNAVAILABLE.has(error.status))) throw error;
      if (!/seaweedfs/i.test(this.#server) || !(await this.#mayHaveDeleteMarkers())) return;
      throw new Error(
        `${error.message}: SeaweedFS can omit objects when it lists a versioned bucket; ` +
          'permit s3:ListBucketVersions so that the listing can be verified',
        { cause: error },
      );
    }
    const directories = await this.#readObjects('/');
    while (directories.length > 0) {
      const batch = directories.splice(0, CONCURRENT_DIRECTORIES);
      await Promise.all(batch.map((path) => this.#readVersions({ Prefix: path, KeyMarker: lastKeys.get(path) })));
    }
  }

  async #readVersions(start: Omit<ListObjectVersionsRequest, 'Bucket'>): Promise<void> {
    let request: ListObjectVersionsRequest = { ...this.#scope, ...start };
    for (let page = 1; ; page++) {
      const command = new ListObjectVersionsCommand(request);
      const response = await this.#send((client, options) => client.send(command, options));
      const { Versions, DeleteMarkers, NextKeyMarker: KeyMarker, NextVersionIdMarker } = response;
      for (const { Key, Size, IsLatest } of Versions ?? []) if (IsLatest === true) this.#add(Key, Size);
      // A store that ignores `?versions` responds with an ordinary listing.
      if (response.IsTruncated !== true || (Versions ?? DeleteMarkers ?? KeyMarker) === undefined) return;
      const VersionIdMarker = NextVersionIdMarker || undefined;
      const isStuck = KeyMarker === request.KeyMarker && VersionIdMarker === request.VersionIdMarker;
      if (!KeyMarker || isStuck || page === PAGES_MAX) throw this.#endless();
      request = { ...request, KeyMarker, VersionIdMarker };
    }
  }

  /** Uses only the permissions that every backup has. */
  async #mayHaveDeleteMarkers(): Promise<boolean> {
    const directories = await this.#readObjects('/');
    const Key = [...this.#sizes.keys()].sort().at(-1);
    if (directories.length === 0) return false;
    if (Key === undefined || !Key.includes('/', this.#scope.Prefix.length)) return true;
    const command = new HeadObjectCommand({ Bucket: this.#scope.Bucket, Key });
    const { VersionId = 'null' } = await this.#send((client, options) => client.send(command, options));
    return VersionId !== 'null';
  }

  async #send<T>(run: Run<T>): Promise<T> {
    const response = await this.#requests.send(this.#prefix, { signal: this.#call.signal }, run);
    this.#call.onProgress?.();
    return response;
  }

  #add(key = '', bytes = 0): void {
    if (key.startsWith(this.#scope.Prefix)) this.#sizes.set(key, bytes);
  }

  /** Returning what was found so far would claim that the rest of the backup does not exist. */
  #endless(): Error {
    return new Error(`${this.#requests.urlOf(this.#prefix)}: the list of objects has no end`);
  }
}
