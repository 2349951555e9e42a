/** A folder or a bucket that can be taken away from the members, while the campaign still reads it. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { http } from '../../support/http.ts';
import { CUT, S3Proxy, type Handler } from '../../support/s3-proxy.ts';
import { startMockS3, type S3Server } from '../../support/s3-server.ts';

export const STORES = ['folder', 's3'] as const;
export type Store = (typeof STORES)[number];

/** During the outage `empty`, the URL leads to a blank stand-in: a bare mount point, or another bucket. */
export const EMPTY = 'empty';

export abstract class Destination {
  abstract readonly store: Store;
  /** For the members and the operator. */
  abstract readonly url: string;
  abstract readonly outages: readonly string[];
  outage: string | undefined;
  /** The volume or bucket that holds the backup. */
  protected real = '';
  protected standIn = '';

  /** No outage affects it. */
  abstract get directUrl(): string;

  async begin(outage: string): Promise<void> {
    if (outage === EMPTY) this.standIn = await this.createBlank();
    this.outage = outage;
    this.route();
  }

  end(): void {
    this.outage = undefined;
    this.route();
  }

  /** Ends the outage `empty` with the loss of the backup: the stand-in stays. */
  keepStandIn(): void {
    this.real = this.standIn;
    this.end();
  }

  objects(): Promise<string[]> {
    return this.list(this.real);
  }

  objectsOfStandIn(): Promise<string[]> {
    return this.list(this.standIn);
  }

  /** Removes an object. The returned function puts it back. */
  abstract remove(name: string): Promise<() => Promise<void>>;
  abstract close(): Promise<void>;
  protected abstract createBlank(): Promise<string>;
  protected abstract list(place: string): Promise<string[]>;
  /** Makes `url` behave as `outage` says. */
  protected abstract route(): void;
}

export async function openDestination(store: Store, directory: string): Promise<Destination> {
  const destination = store === 'folder' ? new Folder(directory) : await Bucket.open();
  await destination.begin(EMPTY);
  destination.keepStandIn();
  return destination;
}

const FOLDER = 'quorate';

/** A symbolic link stands for the mount, so that the rounds need no privileges. */
class Folder extends Destination {
  readonly store = 'folder';
  readonly url: string;
  readonly outages = [EMPTY, EMPTY, 'unreadable', 'missing'];
  readonly #directory: string;
  readonly #mount: string;

  constructor(directory: string) {
    super();
    this.#directory = directory;
    this.#mount = join(directory, 'mnt');
    this.url = pathToFileURL(join(this.#mount, FOLDER)).href;
  }

  get directUrl(): string {
    return pathToFileURL(join(this.real, FOLDER)).href;
  }

  remove(name: string): Promise<() => Promise<void>> {
    const [path, aside] = [join(this.real, FOLDER, name), join(this.#directory, 'removed')];
    renameSync(path, aside);
    return Promise.resolve(() => Promise.resolve(renameSync(aside, path)));
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  protected createBlank(): Promise<string> {
    mkdirSync(join(this.#directory, 'volumes'), { recursive: true });
    return Promise.resolve(mkdtempSync(join(this.#directory, 'volumes/')));
  }

  protected list(volume: string): Promise<string[]> {
    const folder = join(volume, FOLDER);
    return Promise.resolve(existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort() : []);
  }

  protected route(): void {
    // A link to itself cannot be read even by root.
    const targets: Record<string, string> = { [EMPTY]: this.standIn, unreadable: this.#mount, missing: 'nowhere' };
    symlinkSync(targets[this.outage ?? ''] ?? this.real, `${this.#mount}.new`);
    renameSync(`${this.#mount}.new`, this.#mount);
  }
}

const PREFIX = 'prod';
const errorBody = (code: string): string => `<Error><Code>${code}</Code><Message>injected</Message></Error>`;

/** Responses with status 200 that are no listings. */
const NO_LISTINGS: Readonly<Record<string, string>> = {
  'blank listing': '',
  'error as listing': `${errorBody('InternalError')}\n`,
  'web page as listing': '<html><body><h1>Maintenance</h1></body></html>',
};

/** The members reach the mock through a proxy, which chooses the bucket. */
class Bucket extends Destination {
  readonly store = 's3';
  readonly url: string;
  readonly outages = [EMPTY, EMPTY, 'denied', 'disconnected', ...Object.keys(NO_LISTINGS)];
  readonly #server: S3Server;
  readonly #proxy: S3Proxy;
  #buckets = 0;

  private constructor(server: S3Server, proxy: S3Proxy) {
    super();
    this.#server = server;
    this.#proxy = proxy;
    this.url = `s3://backups/${PREFIX}?endpoint=http://127.0.0.1:${proxy.port}`;
  }

  static async open(): Promise<Bucket> {
    const server = await startMockS3();
    return new Bucket(server, await S3Proxy.start(server.port));
  }

  get directUrl(): string {
    return `s3://${this.real}/${PREFIX}?endpoint=${this.#endpoint}`;
  }

  get #endpoint(): string {
    return `http://127.0.0.1:${this.#server.port}`;
  }

  async remove(name: string): Promise<() => Promise<void>> {
    const [path, aside] = [`/${this.real}/${PREFIX}/${name}`, `/${this.real}/removed`];
    await this.#move(path, aside);
    return () => this.#move(aside, path);
  }

  async close(): Promise<void> {
    await this.#proxy.stop();
    await this.#server.stop();
  }

  protected async createBlank(): Promise<string> {
    const bucket = `bucket-${++this.#buckets}`;
    await this.#request('PUT', `/${bucket}`);
    return bucket;
  }

  protected async list(bucket: string): Promise<string[]> {
    const body = await this.#request('GET', `/${bucket}?list-type=2&max-keys=100000&prefix=${PREFIX}/`);
    return Array.from(body.matchAll(/<Key>[^/]+\/(.*?)<\/Key>/g), ([, name = '']) => name);
  }

  protected route(): void {
    const { outage = '' } = this;
    const bucket = outage === EMPTY ? this.standIn : this.real;
    const handler: Handler = async ({ url, forward }) => {
      if (outage === 'disconnected') return CUT;
      if (outage === 'denied') return { status: 403, body: errorBody('AccessDenied') };
      const body = NO_LISTINGS[outage];
      if (body !== undefined && url.includes('list-type')) return { status: 200, body };
      return forward({ url: url.replace('backups', bucket) });
    };
    this.#proxy.handler = handler;
  }

  async #move(from: string, to: string): Promise<void> {
    await this.#request('PUT', to, { 'x-amz-copy-source': from });
    await this.#request('DELETE', from);
  }

  async #request(method: string, path: string, headers: Record<string, string> = {}): Promise<string> {
    const { status, body } = await http(`${this.#endpoint}${path}`, { method, headers });
    if (status >= 300) throw new Error(`${method} ${path}: the S3 mock returned ${status}: ${body}`);
    return body;
  }
}
