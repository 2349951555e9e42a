/** The S3 store against a scripted server: responses that only look successful, archived objects, and a failing token service. */
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { s3StoreOpener } from '#adapters/backup/s3/store.ts';
import { PART_BYTES } from '#adapters/backup/s3/upload.ts';
import { call, chunksOf, namesOf, textOf } from '../../../../conformance/object-store/objects.ts';
import { tempDir } from '../../../../support/temp-dir.ts';

interface Reply {
  readonly status?: number;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

const ETAG = { etag: '"1"' };
const refusal = (status: number, code: string): Reply => ({ status, body: `<Error><Code>${code}</Code></Error>` });
const listing = (contents = ''): Reply => ({
  body: `<ListBucketResult><IsTruncated>false</IsTruncated>${contents}</ListBucketResult>`,
});
const SOUND = {
  list: listing(),
  versions: { body: '<ListVersionsResult><IsTruncated>false</IsTruncated></ListVersionsResult>' },
  sweep: {},
  probe: refusal(412, 'PreconditionFailed'),
  put: { headers: ETAG },
  get: { headers: ETAG, body: 'text' },
  head: { status: 404 },
  begin: { body: '<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>' },
  part: { headers: ETAG },
  complete: { body: '<CompleteMultipartUploadResult><ETag>"1"</ETag></CompleteMultipartUploadResult>' },
  abort: { status: 204 },
  token: refusal(503, 'ServiceUnavailable'),
} satisfies Record<string, Reply>;
type Step = keyof typeof SOUND;

function stepOf({ method, url = '' }: IncomingMessage): Step {
  if (url === '/') return 'token';
  if (url.includes('uploadId=')) return method === 'PUT' ? 'part' : method === 'POST' ? 'complete' : 'abort';
  if (url.includes('uploads')) return method === 'POST' ? 'begin' : 'sweep';
  if (url.includes('list-type')) return 'list';
  if (url.includes('versions')) return 'versions';
  return url.includes('-probe') ? 'probe' : (method?.toLowerCase() as Step);
}

let server: Server;
let store: ObjectStore;
let folder: string;
let script: Partial<Record<Step, (request: IncomingMessage) => Reply>>;

beforeEach(async () => {
  script = {};
  server = createServer((request, response) => {
    request.resume().on('end', () => {
      const step = stepOf(request);
      const { status = 200, headers, body = '' }: Reply = script[step]?.(request) ?? SOUND[step];
      response.writeHead(status, { 'content-length': body.length, ...headers }).end(body);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  folder = tempDir('quorate-s3-');
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) vi.stubEnv(name, undefined);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('AWS_ENDPOINT_URL_STS', endpoint);
  vi.stubEnv('AWS_CONFIG_FILE', join(folder, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(folder, 'credentials'));
  writeKeys('first');
  store = await s3StoreOpener(new URL(`s3://b/p?endpoint=${endpoint}`))();
});

afterEach(async () => {
  vi.useRealTimers();
  await store.close();
  server.close();
  vi.unstubAllEnvs();
});

function writeKeys(id: string): void {
  writeFileSync(join(folder, 'credentials'), `[default]\naws_access_key_id=${id}\naws_secret_access_key=secret\n`);
}

const small = (): Promise<boolean> => store.create('x', chunksOf('text'), call);
const large = (): Promise<boolean> => store.create('x', chunksOf(new Uint8Array(PART_BYTES)), call);
const list = (): Promise<string[]> => namesOf(store);
const read = (): Promise<string> => textOf(store, 'x');
const USES = {
  list,
  versions: list,
  probe: small,
  put: small,
  get: read,
  head: large,
  begin: large,
  part: large,
  complete: large,
};

describe.each(Object.entries(USES))('status 200 for %s', (step, use) => {
  test('fails without a body, with an error or with a web page, and succeeds when it is sound', async () => {
    const bodies = ['', '<Error><Code>InternalError</Code></Error>\n', '<html><body>Maintenance</body></html>'];
    for (const body of bodies) {
      // A body without a type is left to the object's checksums.
      const headers = step === 'get' && body !== '' ? { 'content-type': 'text/html' } : {};
      script[step as Step] = () => ({ headers, body });
      await expect(use(), body).rejects.toThrow(/^s3:\/\/b\/p\/.*(reports success, but|InternalError)/);
    }
    script = {};
    await use();
  });
});

test('a static web page is not taken for an object, although it has an ETag', async () => {
  script.get = script.head = () => ({ headers: { ...ETAG, 'content-type': 'text/html' }, body: '<html/>' });
  await expect(read()).rejects.toThrow('is a web page');
  await expect(large()).rejects.toThrow('is a web page');
});

test('a multipart upload whose completion has no ETag succeeds if the object is there', async () => {
  script.complete = () => {
    script.head = () => ({ headers: { 'content-length': String(PART_BYTES) } });
    return { body: '<CompleteMultipartUploadResult/>' };
  };
  expect(await large()).toBe(true);
});

test('a listing whose XML ends early fails', async () => {
  const { body = '' } = listing('<Contents><Key>p/a</Key></Contents><Contents><Key>p/b</Key></Contents>');
  for (let length = 0; length < body.indexOf('</ListBucketResult>'); length++) {
    script.list = () => ({ body: body.slice(0, length) });
    await expect(list(), body.slice(0, length)).rejects.toThrow('s3://b/p/');
  }
});

test('a listing marks the objects that cannot be read, and reads only from classes that can be archived', async () => {
  const objects = [
    ['deep', 'DEEP_ARCHIVE', 1],
    ['glacier', 'GLACIER', 1],
    ['instant', 'GLACIER_IR', 200],
    ['restored', 'GLACIER', 1],
    ['standard', 'STANDARD', 200],
    ['tiered-archived', 'INTELLIGENT_TIERING', 91],
    ['tiered-new', 'INTELLIGENT_TIERING', 30],
    ['tiered-old', 'INTELLIGENT_TIERING', 91],
  ] as const;
  const archived = ['deep', 'glacier', 'tiered-archived'];
  const contents = objects.map(([name, storageClass, days]) => {
    const modified = new Date(Date.now() - days * 86_400_000).toISOString();
    return `<Contents><Key>p/${name}</Key><Size>4</Size><StorageClass>${storageClass}</StorageClass><LastModified>${modified}</LastModified></Contents>`;
  });
  const asked: string[] = [];
  script.list = () => listing(contents.join(''));
  script.get = ({ url = '' }) => {
    const name = /p\/([\w-]+)/.exec(url)?.[1] ?? '';
    asked.push(name);
    return archived.includes(name) ? refusal(403, 'InvalidObjectState') : SOUND.get;
  };
  const found = await Array.fromAsync(store.list('', call));
  expect(found).toHaveLength(objects.length);
  expect(found.filter(({ isArchived }) => isArchived).map(({ name }) => name)).toEqual(archived);
  expect(asked.sort()).toEqual([...archived, 'restored', 'tiered-old'].sort());
  await expect(textOf(store, 'deep')).rejects.toThrow(/p\/deep: the object is archived.*restore-object/);
});

test('valid credentials stay in use while the token service fails', async () => {
  rmSync(join(folder, 'credentials'));
  writeFileSync(join(folder, 'token'), 'token');
  vi.stubEnv('AWS_WEB_IDENTITY_TOKEN_FILE', join(folder, 'token'));
  vi.stubEnv('AWS_ROLE_ARN', 'arn:aws:iam::000000000000:role/test');
  // Within five minutes of the expiry, each request tries to renew them.
  const expiry = new Date(Date.now() + 200_000).toISOString();
  const credentials = `<AccessKeyId>a</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${expiry}</Expiration>`;
  script.token = () => ({
    body: `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>${credentials}</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
  });
  expect(await read()).toBe('text');
  script.token = () => refusal(400, 'IDPCommunicationError');
  for (let request = 0; request < 3; request++) expect(await read()).toBe('text');
});

test('rotated keys in the credentials file are used after a minute', async () => {
  script.get = ({ headers }) => ({
    headers: ETAG,
    body: /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1] ?? '',
  });
  expect(await read()).toBe('first');
  writeKeys('second');
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 61_000 });
  expect(await read()).toBe('second');
});
