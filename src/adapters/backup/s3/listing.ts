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
import { isArchived, mayBeArchived, type ListedClass } from './archived.ts';
import { PROBE_NAME } from './conditional-writes.ts';
import { S3Error, type Run, type S3Requests } from './requests.ts';
import { having, ofObject, unexpected } from './responses.ts';

/** A page has up to 1,000 entries, and may have none. */
const PAGES_MAX = 5000;
const CONCURRENT_REQUESTS = 8;
/** Statuses of a store that does not implement ListObjectVersions, or does not permit it. */
const VERSIONS_UNAVAILABLE: ReadonlySet<number | undefined> = new Set([400, 403, 404, 405, 501]);

/** Yields nothing until the listing is complete: some stores return keys out of order or more than once. */
export async function* listObjects(requests: S3Requests, prefix: string, call: ListCall): AsyncGenerator<StoredObject> {
  yield* await new Listing(requests, prefix, call).read();
}

interface ListedEntry extends ListedClass {
  readonly Key?: string | undefined;
  readonly Size?: number | undefined;
}

class Listing {
  readonly #requests: S3Requests;
  /** Relative to the backup. */
  readonly #prefix: string;
  readonly #scope: { readonly Bucket: string; readonly Prefix: string };
  readonly #call: ListCall;
  /** Sizes of the objects found so far, by full key. */
  readonly #sizes = new Map<string, number>();
  /** The keys whose storage class allows that they are archived. */
  readonly #cold = new Set<string>();
  /** The Server header of the latest ListObjectsV2 response. */
  #server = '';

  constructor(requests: S3Requests, prefix: string, call: ListCall) {
    const { Bucket, Key: Prefix } = requests.target(prefix);
    this.#requests = requests;
    this.#prefix = prefix;
    this.#scope = { Bucket, Prefix };
    this.#call = call;
  }

  async read(): Promise<StoredObject[]> {
    await this.#readObjects();
    if (this.#server !== 'AmazonS3') await this.#readTails();
    const archived = await this.#findArchived();
    return [...this.#sizes.keys()]
      .sort()
      .map((key) => ({
        name: this.#nameOf(key),
        bytes: this.#sizes.get(key) ?? 0,
        ...(archived.has(key) && { isArchived: true }),
      }))
      .filter(({ name }) => name !== PROBE_NAME);
  }

  async #findArchived(): Promise<ReadonlySet<string>> {
    const archived = new Set<string>();
    const check = async (key: string): Promise<void> => {
      if (await isArchived(this.#requests, this.#nameOf(key), this.#call.signal)) archived.add(key);
      this.#call.onProgress?.();
    };
    for (const keys = [...this.#cold]; keys.length > 0;)
      await Promise.all(keys.splice(0, CONCURRENT_REQUESTS).map(check));
    return archived;
  }

  #nameOf(key: string): string {
    return key.slice(this.#requests.settings.prefix.length);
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
      const response = await this.#send((client, options) => having('IsTruncated', client.send(command, options)));
      for (const entry of response.Contents ?? []) this.#add(entry);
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
      const batch = directories.splice(0, CONCURRENT_REQUESTS);
      await Promise.all(batch.map((path) => this.#readVersions({ Prefix: path, KeyMarker: lastKeys.get(path) })));
    }
  }

  async #readVersions(start: Omit<ListObjectVersionsRequest, 'Bucket'>): Promise<void> {
    let request: ListObjectVersionsRequest = { ...this.#scope, ...start };
    for (let page = 1; ; page++) {
      const command = new ListObjectVersionsCommand(request);
      const response = await this.#send((client, options) => having('IsTruncated', client.send(command, options)));
      const { Versions, DeleteMarkers, NextKeyMarker: KeyMarker, NextVersionIdMarker } = response;
      for (const version of Versions ?? []) if (version.IsLatest === true) this.#add(version);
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
    const { VersionId = 'null' } = await this.#send((client, options) => ofObject(client.send(command, options)));
    return VersionId !== 'null';
  }

  async #send<T>(run: Run<T>): Promise<T> {
    const response = await this.#requests.send(this.#prefix, { signal: this.#call.signal }, run);
    this.#call.onProgress?.();
    return response;
  }

  #add(entry: ListedEntry): void {
    const { Key, Size = 0 } = entry;
    if (Key === undefined)
      throw new S3Error(this.#requests.urlOf(this.#prefix), unexpected('lists an object without a key'));
    if (!Key.startsWith(this.#scope.Prefix)) return;
    this.#sizes.set(Key, Size);
    if (mayBeArchived(entry)) this.#cold.add(Key);
  }

  /** Returning what was found so far would claim that the rest of the backup does not exist. */
  #endless(): Error {
    return new Error(`${this.#requests.urlOf(this.#prefix)}: the list of objects has no end`);
  }
}
