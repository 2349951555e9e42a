/** The S3 object store under network faults, server errors and process crashes. */
import { spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { openClient } from '#adapters/backup/s3/client.ts';
import { removeLeftUploads, s3StoreOpener } from '#adapters/backup/s3/store.ts';
import { PART_BYTES } from '#adapters/backup/s3/upload.ts';
import { S3Requests } from '#adapters/backup/s3/requests.ts';
import { readS3Settings } from '#adapters/backup/s3/settings.ts';
import { lacks } from '../../support/needs.ts';
import {
  CUT,
  S3Proxy,
  SILENCE,
  type ProxyResponse,
  type Handler,
  type PassingRequest,
} from '../../support/s3-proxy.ts';
import { S3_MOCK, newS3Url, startS3, type S3Server } from '../../support/s3-server.ts';
import { bytesOf, call, chunksOf, namesOf, textOf } from './objects.ts';

const REPO = join(import.meta.dirname, '../../..');
/** The timeout in tests with an unresponsive server. Other tests must not depend on the machine's load. */
const SILENCE_MS = 1000;

let server: S3Server;
let proxy: S3Proxy;
let store: ObjectStore;
let url: string;

beforeAll(async () => {
  server = await startS3();
});
afterAll(() => server.stop());
beforeEach(async () => {
  proxy = await S3Proxy.start(server.port);
  url = newS3Url(proxy.port);
  store = await openObjectStore(url);
  // The first write probes the server's capabilities.
  await store.create('first', chunksOf('first'), call);
  proxy.seen.length = 0;
});
afterEach(async () => {
  await store.close();
  await proxy.stop();
});

async function useShortTimeout(): Promise<void> {
  await store.close();
  store = await s3StoreOpener(new URL(url), SILENCE_MS)();
}

test('a small object is uploaded with a single PUT', async () => {
  expect(await store.create('x', chunksOf('text'), call)).toBe(true);
  expect(proxy.seen).toEqual([expect.stringMatching(/^PUT .*\/x\?/)]);
});

test('a write whose response is cut off or never arrives does not fail, and the object is stored', async () => {
  await useShortTimeout();
  for (const fault of [CUT, SILENCE] as const) {
    proxy.handler = onFirstMatch(isPut, async (passing) => {
      await passing.forward();
      return fault;
    });
    await store.create(fault, chunksOf('mine'), call);
    expect(await textOf(store, fault)).toBe('mine');
  }
});

test('a retried write reports a conflict if another writer created the object meanwhile', async () => {
  proxy.handler = onFirstMatch(isPut, async () => {
    await store.create('x', chunksOf('theirs'), call);
    return CUT;
  });
  expect(await store.create('x', chunksOf('mine'), call)).toBe(false);
  expect(await textOf(store, 'x')).toBe('theirs');
});

test('a multipart upload succeeds although the response to its completion is lost', async () => {
  const bytes = randomBytes(2 * PART_BYTES);
  proxy.handler = onFirstMatch(isCompletion, async (passing) => {
    await passing.forward();
    return CUT;
  });
  await store.create('x', chunksOf(bytes), call);
  expect((await bytesOf(store, 'x')).equals(bytes)).toBe(true);
});

test('if another writer creates the object during a multipart upload, create() returns false and leaves no parts', async () => {
  proxy.handler = onFirstMatch(isCompletion, async (passing) => {
    await store.create('x', chunksOf('theirs'), call);
    return passing.forward();
  });
  expect(await store.create('x', chunksOf(randomBytes(PART_BYTES + 1)), call)).toBe(false);
  expect(await textOf(store, 'x')).toBe('theirs');
  await expect.poll(() => uploadsIn(url)).toEqual([]);
});

test('a large write to an existing name is refused before any part is uploaded', async () => {
  expect(await store.create('first', chunksOf(randomBytes(PART_BYTES + 1)), call)).toBe(false);
  expect(proxy.seen).toHaveLength(1);
});

test('an aborted or failed multipart upload leaves neither an object nor parts', async () => {
  const aborting = new AbortController();
  const chunks = async function* (): AsyncGenerator<Uint8Array> {
    yield randomBytes(2 * PART_BYTES);
    aborting.abort(new Error('enough'));
    yield randomBytes(PART_BYTES);
  };
  await expect(store.create('x', chunks(), { signal: aborting.signal })).rejects.toThrow('enough');
  proxy.handler = (passing) => (isPut(passing) ? refusal(403, 'AccessDenied') : passing.forward());
  /** A part that fails while it is not awaited must not crash the process. */
  const slow = async function* (): AsyncGenerator<Uint8Array> {
    yield randomBytes(PART_BYTES);
    await expect.poll(() => proxy.seen.some((seen) => seen.includes('partNumber=1'))).toBe(true);
    await new Promise((resolve) => setTimeout(resolve, 300));
    yield randomBytes(PART_BYTES);
  };
  await expect(store.create('x', slow(), call)).rejects.toThrow('AccessDenied');
  expect(await namesOf(store)).toEqual(['first']);
  await expect.poll(() => uploadsIn(url)).toEqual([]);
});

test('a write is retried after 503 SlowDown', async () => {
  let refusals = 2;
  proxy.handler = (passing) => (refusals-- > 0 ? refusal(503, 'SlowDown') : passing.forward());
  expect(await store.create('x', chunksOf('text'), call)).toBe(true);
});

test('requests to an unresponsive server time out, and succeed once it recovers', async () => {
  await useShortTimeout();
  proxy.handler = () => Promise.resolve(SILENCE);
  await Promise.all([
    expect(store.create('x', chunksOf('text'), call)).rejects.toThrow(`${destinationOf(url)}/x: `),
    expect(namesOf(store)).rejects.toThrow(destinationOf(url)),
  ]);
  proxy.handler = undefined;
  expect(await store.create('x', chunksOf('text'), call)).toBe(true);
});

test('aborting a request to an unresponsive server returns immediately', async () => {
  await store.create('x', chunksOf(randomBytes(1000)), call);
  proxy.handler = async (passing) =>
    passing.method === 'GET' ? { ...(await passing.forward()), silentAfter: 100 } : SILENCE;
  // The store has its default timeout, which is far longer than this test may take.
  await expect(store.create('y', chunksOf('text'), { signal: AbortSignal.timeout(50) })).rejects.toThrow('timeout');
  const aborting = new AbortController();
  const reading = async (): Promise<void> => {
    for await (const chunk of store.read('x', aborting)) {
      expect(chunk).toHaveLength(100);
      setTimeout(() => aborting.abort(new Error('enough')), 50);
    }
  };
  const startMs = performance.now();
  await expect(reading()).rejects.toThrow('enough');
  expect(performance.now() - startMs).toBeLessThan(8000);
});

test('requests fail with ECONNREFUSED while the server is down, and succeed after it restarts', async () => {
  const { port } = proxy;
  await proxy.stop();
  await expect(store.create('x', chunksOf('text'), call)).rejects.toThrow(/ECONNREFUSED/);
  await expect(textOf(store, 'first')).rejects.toThrow(/ECONNREFUSED/);
  proxy = await S3Proxy.start(server.port, { port });
  expect(await store.create('x', chunksOf('text'), call)).toBe(true);
});

test('an interrupted or stalled download resumes at its offset', async () => {
  await useShortTimeout();
  const bytes = randomBytes(3_000_000);
  await store.create('x', chunksOf(bytes), call);
  const faults: Partial<ProxyResponse>[] = [{ cutAfter: 1_000_000 }, { cutAfter: 0 }, { silentAfter: 500_000 }];
  proxy.handler = async (passing) => ({ ...(await passing.forward()), ...faults.shift() });
  expect((await bytesOf(store, 'x')).equals(bytes)).toBe(true);
  expect(faults).toEqual([]);
});

test('a download whose retries are all cut off without progress fails instead of returning a truncated object', async () => {
  await store.create('x', chunksOf(randomBytes(1000)), call);
  let cutAfter = 100;
  proxy.handler = async (passing) => {
    const response = { ...(await passing.forward()), cutAfter };
    cutAfter = 0;
    return response;
  };
  await expect(bytesOf(store, 'x')).rejects.toThrow(`${destinationOf(url)}/x: `);
});

// This test changes the URL, which the signature covers.
test.skipIf(lacks(S3_MOCK))(
  'a listing tolerates empty and repeated pages, and fails on endless pagination',
  async () => {
    const names = ['first', ...Array.from({ length: 5 }, (_, i) => `name-${i}`)];
    for (const name of names.slice(1)) await store.create(name, chunksOf('x'), call);
    /** A truncated page of the three names after `after`, with the continuation token `next`. */
    const page = async (
      { url: asked, forward }: PassingRequest,
      after: string,
      next?: string,
    ): Promise<ProxyResponse> => {
      const from = `${new URL(url).pathname.slice(1)}/${after}`;
      const response = await forward({
        url: `${asked.replace(/&?continuation-token=[^&]*/, '')}&max-keys=3&start-after=${from}`,
      });
      const more = `<IsTruncated>${next !== undefined}</IsTruncated><NextContinuationToken>${next}</NextContinuationToken>`;
      const body = response.body.toString().replace(/<(IsTruncated|NextContinuationToken)>.*<.\1>/g, '');
      return { ...response, body: body.replace('</ListBucketResult>', `${more}</ListBucketResult>`) };
    };
    const pages: Readonly<Record<string, (passing: PassingRequest) => Promise<ProxyResponse>>> = {
      '': (passing) => page(passing, '', 'again'),
      again: (passing) => page(passing, '', 'empty'),
      empty: (passing) => page(passing, 'zzz', 'rest'),
      rest: (passing) => page(passing, 'name-1'),
    };
    proxy.handler = (passing) => {
      if (passing.url.includes('delimiter=')) return passing.forward();
      const token = new URL(passing.url, 'http://s3').searchParams.get('continuation-token') ?? '';
      return pages[token]?.(passing) ?? refusal(400, 'InvalidArgument');
    };
    expect(await namesOf(store)).toEqual(names);
    proxy.handler = (passing) => page(passing, '', 'same');
    await expect(namesOf(store)).rejects.toThrow('no end');
  },
);

test.skipIf(lacks(S3_MOCK))(
  'a server that ignores If-None-Match, and so would overwrite objects, is refused',
  async () => {
    proxy.handler = (passing) => passing.forward({ without: 'if-none-match' });
    const own = await openObjectStore(url);
    for (const content of ['text', randomBytes(PART_BYTES + 1)]) {
      await expect(own.create('x', chunksOf(content), call)).rejects.toThrow('the server replaces objects');
    }
    expect(proxy.seen.filter((seen) => seen.includes('/x?'))).toEqual([]);
    expect(await namesOf(own)).toEqual(['first']);
    await own.close();
  },
);

test('a write fails while the server rejects conditional writes with 501, and succeeds once it accepts them', async () => {
  proxy.handler = (passing) => (isPut(passing) ? refusal(501, 'NotImplemented') : passing.forward());
  const own = await openObjectStore(url);
  await expect(own.create('x', chunksOf('text'), call)).rejects.toThrow('supports conditional writes');
  proxy.handler = undefined;
  expect(await own.create('x', chunksOf('text'), call)).toBe(true);
  await own.close();
});

test('single and multipart uploads succeed on a server that requires a valid Content-MD5, as Object Lock does', async () => {
  proxy.handler = (passing) => {
    const isValid = passing.headers['content-md5'] === createHash('md5').update(passing.body).digest('base64');
    return isPut(passing) && !isValid ? refusal(400, 'InvalidRequest') : passing.forward();
  };
  const own = await openObjectStore(url);
  expect(await own.create('small', chunksOf('text'), call)).toBe(true);
  expect(await own.create('large', chunksOf(randomBytes(PART_BYTES + 1)), call)).toBe(true);
  await own.close();
});

test("writes succeed when the process's uid has no home directory", async () => {
  // What Node does for a uid without a passwd entry. Changing the uid for real would need root.
  const noHome = `import os from 'node:os'; import { syncBuiltinESMExports } from 'node:module';
    os.homedir = () => { throw new Error('uv_os_homedir returned ENOENT'); }; syncBuiltinESMExports();`;
  const args = [
    '--import',
    `data:text/javascript,${encodeURIComponent(noHome)}`,
    join(REPO, 'test/support/upload-to-s3.ts'),
    url,
  ];
  const child = spawn(process.execPath, args, { stdio: 'inherit', env: { ...process.env, HOME: undefined } });
  expect(await once(child, 'exit')).toEqual([0, null]);
  expect(await namesOf(store)).toEqual(['first', 'large']);
});

test('reads, writes and listings on a missing bucket fail with NoSuchBucket', async () => {
  const elsewhere = await openObjectStore(url.replace('s3://', 's3://no-such-'));
  await expect(textOf(elsewhere, 'x')).rejects.toThrow('NoSuchBucket');
  await expect(elsewhere.create('x', chunksOf('text'), call)).rejects.toThrow('NoSuchBucket');
  await expect(namesOf(elsewhere)).rejects.toThrow('NoSuchBucket');
  await elsewhere.close();
});

test('kill -9 at any step of an upload leaves a complete object or none, and leftover parts are cleaned up later', async () => {
  const isSecondPart = ({ url: asked }: PassingRequest): boolean => asked.includes('partNumber=2');
  const steps = [
    { is: isSecondPart, isCarriedOut: true, names: [] },
    { is: isCompletion, isCarriedOut: false, names: [] },
    { is: isCompletion, isCarriedOut: true, names: ['large'] },
  ];
  const runs = steps.map(async ({ is, isCarriedOut, names }) => {
    const between = await S3Proxy.start(server.port);
    const place = newS3Url(between.port);
    const child = spawn(process.execPath, [join(REPO, 'test/support/upload-to-s3.ts'), place], { stdio: 'inherit' });
    between.handler = onFirstMatch(is, async (passing) => {
      if (isCarriedOut) await passing.forward();
      child.kill('SIGKILL');
      return CUT;
    });
    await once(child, 'exit');
    const next = await openObjectStore(place);
    expect(await namesOf(next)).toEqual(names);
    const left = names.length === 0 ? [expect.stringMatching(/\/large$/)] : [];
    expect(await uploadsIn(place)).toEqual(left);
    const settings = readS3Settings(new URL(place), process.env);
    const requests = new S3Requests(settings, await openClient(settings), SILENCE_MS);
    // A recent upload may belong to another member that is still running.
    await removeLeftUploads(requests, call.signal);
    expect(await uploadsIn(place)).toEqual(left);
    await removeLeftUploads(requests, call.signal, 0);
    expect(await uploadsIn(place)).toEqual([]);
    expect(await next.create('large', chunksOf('small'), call)).toBe(names.length === 0);
    await requests.close();
    await next.close();
    await between.stop();
  });
  await Promise.all(runs);
});

/** The keys of unfinished multipart uploads. */
async function uploadsIn(place: string): Promise<string[]> {
  const settings = readS3Settings(new URL(place), process.env);
  const client = await openClient(settings);
  const { Uploads: found = [] } = await client.send(new ListMultipartUploadsCommand({ Bucket: settings.bucket }));
  client.destroy();
  return found.map(({ Key = '' }) => Key).filter((key) => key.startsWith(settings.prefix));
}

/** The destination as it appears in error messages. */
function destinationOf(text: string): string {
  return text.replace(/\?.*/, '');
}

/** Applies `fault` only to the first matching request. */
function onFirstMatch(is: (passing: PassingRequest) => boolean, fault: Handler): Handler {
  let isOver = false;
  return (passing) => {
    if (isOver || !is(passing)) return passing.forward();
    isOver = true;
    return fault(passing);
  };
}

const isPut = ({ method }: PassingRequest): boolean => method === 'PUT';
const isCompletion = ({ method, url }: PassingRequest): boolean => method === 'POST' && url.includes('uploadId=');

function refusal(status: number, code: string): Promise<ProxyResponse> {
  const body = `<?xml version="1.0" encoding="UTF-8"?><Error><Code>${code}</Code><Message>Not now.</Message></Error>`;
  return Promise.resolve({ status, headers: { 'content-type': 'application/xml' }, body });
}
