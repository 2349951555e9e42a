/** Server verification and client credentials for S3. */
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { lacks } from '../../support/needs.ts';
import { S3Proxy, type ProxyResponse, type ProxyOptions } from '../../support/s3-proxy.ts';
import { S3_MOCK, newS3Url, startS3, type S3Server } from '../../support/s3-server.ts';

const folder = new CertificateFolder();
let server: S3Server;
const ends: (() => Promise<void>)[] = [];

beforeAll(async () => {
  server = await startS3();
});
afterEach(async () => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  for (const end of ends.splice(0).reverse()) await end();
});
afterAll(async () => {
  await server.stop();
  folder.remove();
});

async function startProxy(options?: ProxyOptions): Promise<S3Proxy> {
  const proxy = await S3Proxy.start(server.port, options);
  ends.push(() => proxy.stop());
  return proxy;
}

async function open(url: string): Promise<ObjectStore> {
  const store = await openObjectStore(url);
  ends.push(() => store.close());
  return store;
}

async function namesIn(store: ObjectStore): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of store.list('', { signal: new AbortController().signal })) names.push(name);
  return names;
}

test('trusts an S3 server with a private CA only when that CA is configured', async () => {
  const authority = await folder.authority('private');
  const proxy = await startProxy({ tls: await authority.issue('minio') });
  const url = newS3Url(proxy.port).replace('http:', 'https:');
  await expect(namesIn(await open(url))).rejects.toThrow('certificate');
  vi.stubEnv('AWS_CA_BUNDLE', authority.caFile);
  expect(await namesIn(await open(url))).toEqual([]);
});

/** Records the access key of each request in the returned array. `respond` may replace the server's response. */
function watchKeys(proxy: S3Proxy, respond: (body: string) => ProxyResponse | undefined = () => undefined): string[] {
  const keys: string[] = [];
  proxy.handler = (passing) => {
    const own = respond(passing.body.toString());
    if (own !== undefined) return Promise.resolve(own);
    keys.push(/Credential=([^/]*)/.exec(passing.headers.authorization ?? '')?.[1] ?? '');
    return passing.forward();
  };
  return keys;
}

test.skipIf(lacks(S3_MOCK))('S3 access keys rotated in the credentials file are picked up within minutes', async () => {
  const proxy = await startProxy();
  const keys = watchKeys(proxy);
  const writeKey = (key: string): string =>
    folder.write('credentials', `[default]\naws_access_key_id=${key}\naws_secret_access_key=secret\n`);
  vi.stubEnv('AWS_ACCESS_KEY_ID', undefined);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', undefined);
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', writeKey('old-key'));
  const store = await open(newS3Url(proxy.port));
  await namesIn(store);
  writeKey('new-key');
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 2 * 60_000 });
  await expect.poll(async () => [await namesIn(store), keys.at(-1)]).toEqual([[], 'new-key']);
  expect(keys[0]).toBe('old-key');
});

test.skipIf(lacks(S3_MOCK))(
  'exchanges a web identity token for role credentials, and renews them before they expire',
  async () => {
    const proxy = await startProxy();
    vi.stubEnv('AWS_ACCESS_KEY_ID', undefined);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', undefined);
    vi.stubEnv('AWS_ROLE_ARN', 'arn:aws:iam::123456789012:role/backup');
    vi.stubEnv('AWS_WEB_IDENTITY_TOKEN_FILE', folder.write('token', 'token-1'));
    vi.stubEnv('AWS_ENDPOINT_URL_STS', `http://127.0.0.1:${proxy.port}`);
    const keys = watchKeys(proxy, (body) => {
      const token = /WebIdentityToken=(token-\d)/.exec(body)?.[1];
      return token === undefined ? undefined : keysFor(token);
    });
    const store = await open(newS3Url(proxy.port));
    await namesIn(store);
    folder.write('token', 'token-2');
    // The client keeps using the expiring credentials while it requests new ones.
    await expect.poll(async () => [await namesIn(store), keys.at(-1)]).toEqual([[], 'key-for-token-2']);
    expect(keys[0]).toBe('key-for-token-1');
  },
);

/** An AWS STS response. The credentials expire in four minutes, and renewal starts five minutes before expiry. */
function keysFor(token: string): ProxyResponse {
  const keys = `<AccessKeyId>key-for-${token}</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken>`;
  const expiration = new Date(Date.now() + 4 * 60_000).toISOString();
  const result = `<Credentials>${keys}<Expiration>${expiration}</Expiration></Credentials>`;
  const respond = `<AssumeRoleWithWebIdentityResult>${result}</AssumeRoleWithWebIdentityResult>`;
  return {
    status: 200,
    headers: { 'content-type': 'text/xml' },
    body: `<AssumeRoleWithWebIdentityResponse>${respond}</AssumeRoleWithWebIdentityResponse>`,
  };
}
