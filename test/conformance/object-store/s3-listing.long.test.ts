/** Listings of a versioned bucket that is full of delete markers. */
import { afterEach, expect, test } from 'vitest';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { S3Proxy, type ProxyResponse } from '../../support/s3-proxy.ts';
import { newS3Url } from '../../support/s3-server.ts';
import { call } from './objects.ts';

const PAGE = 10;

interface Entry {
  readonly name: string;
  readonly isDeleted: boolean;
}

interface Behaviour {
  readonly server: string;
  /** As SeaweedFS 4.18: ListObjectsV2 reads one page of each directory, delete markers included, and then moves on. */
  readonly dropsTails: boolean;
  /** Replaces the response to ListObjectVersions. */
  readonly versions?: ProxyResponse;
}

function entries(prefix: string, deleted: number, live: number): Entry[] {
  return Array.from({ length: deleted + live }, (_, i) => ({
    name: `${prefix}${String(i).padStart(3, '0')}`,
    isDeleted: i < deleted,
  }));
}

/** g1 loses its tail, g2 is missing altogether, and g3 makes the listing look as if it had reached the end. */
const BACKUP = [
  ...entries('g1/log-a', 0, 1),
  ...entries('g1/log-b', 25, 14),
  ...entries('g1/snapshot-', 1, 1),
  ...entries('g2/log-', 12, 2),
  ...entries('g3/snapshot-', 0, 1),
];
const LIVE = BACKUP.filter(({ isDeleted }) => !isDeleted).map(({ name }) => name);

function xml(root: string, content: string, status = 200): ProxyResponse {
  return { status, body: `<${root}>${content}</${root}>` };
}

/** `next`: the fields that lead to the next page, if there is one. */
function listingXml(root: string, content: string, next = ''): ProxyResponse {
  return xml(root, `${content}<IsTruncated>${next !== ''}</IsTruncated>${next}`);
}

function refusal(status: number, code: string): ProxyResponse {
  return xml('Error', `<Code>${code}</Code><Message>${code}</Message>`, status);
}

function objectsPage(all: readonly Entry[], query: URLSearchParams, { dropsTails }: Behaviour): ProxyResponse {
  const directoryOf = ({ name }: Entry): string => name.slice(0, name.lastIndexOf('/') + 1);
  if (query.has('delimiter')) {
    const directories = [...new Set(all.map(directoryOf))];
    return listingXml(
      'ListBucketResult',
      directories.map((d) => `<CommonPrefixes><Prefix>${d}</Prefix></CommonPrefixes>`).join(''),
    );
  }
  const read = [...Map.groupBy(all, directoryOf).values()].flatMap((inDirectory) =>
    inDirectory.slice(0, dropsTails ? PAGE : undefined),
  );
  const live = read.filter(({ isDeleted }) => !isDeleted);
  return listingXml(
    'ListBucketResult',
    live.map(({ name }) => `<Contents><Key>${name}</Key><Size>1</Size></Contents>`).join(''),
  );
}

function versionsPage(all: readonly Entry[], query: URLSearchParams): ProxyResponse {
  if (query.has('delimiter')) return listingXml('ListVersionsResult', '');
  const versions = all.flatMap(({ name, isDeleted }) => [
    ...(isDeleted ? [{ name, id: 'a', tag: 'DeleteMarker', isLatest: true }] : []),
    { name, id: 'b', tag: 'Version', isLatest: !isDeleted },
  ]);
  const [key, version] = [query.get('key-marker') ?? '', query.get('version-id-marker') ?? 'z'];
  const rest = versions.filter(({ name, id }) => name > key || (name === key && id > version));
  // An odd size separates some delete markers from their versions.
  const page = rest.slice(0, PAGE - 1);
  const items = page.map(
    ({ name, tag, isLatest }) => `<${tag}><Key>${name}</Key><IsLatest>${isLatest}</IsLatest><Size>1</Size></${tag}>`,
  );
  const next = `<NextKeyMarker>${page.at(-1)?.name}</NextKeyMarker><NextVersionIdMarker>${page.at(-1)?.id}</NextVersionIdMarker>`;
  return listingXml('ListVersionsResult', items.join(''), rest.length > page.length ? next : '');
}

let mock: S3Proxy;
let progressReports = 0;
afterEach(() => mock.stop());

async function listed(behaviour: Behaviour, backup: readonly Entry[] = BACKUP): Promise<string[]> {
  // It forwards nothing.
  mock = await S3Proxy.start(0);
  const url = newS3Url(mock.port);
  const stored = backup.map((entry) => ({ ...entry, name: `${new URL(url).pathname.slice(1)}/${entry.name}` }));
  mock.handler = ({ method, url: path }) => {
    const query = new URL(path, 'http://s3').searchParams;
    const all = stored.filter(({ name }) => name.startsWith(query.get('prefix') ?? ''));
    const response = query.has('versions')
      ? (behaviour.versions ?? versionsPage(all, query))
      : objectsPage(all, query, behaviour);
    const isVersioned = method === 'HEAD' && backup.some(({ isDeleted }) => isDeleted);
    const headers = { server: behaviour.server, etag: '"1"', ...(isVersioned && { 'x-amz-version-id': 'b' }) };
    return Promise.resolve({ ...response, headers });
  };
  const store = await openObjectStore(url);
  try {
    const names: string[] = [];
    progressReports = 0;
    for await (const { name } of store.list('', { ...call, onProgress: () => progressReports++ })) names.push(name);
    return names;
  } finally {
    await store.close();
  }
}

test.each(['SeaweedFS 30GB 4.18', 'nginx'])(
  'a listing is complete although ListObjectsV2 omits the objects after a page of delete markers (server: %s)',
  async (server) => {
    expect(await listed({ server, dropsTails: true })).toEqual(LIVE);
    expect(progressReports).toBe(mock.seen.length);
  },
);

test('a complete listing from MinIO is verified with four ListObjectVersions requests, not by paging through all delete markers', async () => {
  expect(await listed({ server: 'MinIO', dropsTails: false })).toEqual(LIVE);
  expect(mock.seen.filter((request) => request.includes('versions'))).toHaveLength(4);
});

test('a listing on Amazon S3 needs no extra verification requests', async () => {
  expect(await listed({ server: 'AmazonS3', dropsTails: false })).toEqual(LIVE);
  expect(mock.seen).toHaveLength(1);
});

test.each([
  ['denies', refusal(403, 'AccessDenied')],
  ['does not implement', refusal(501, 'NotImplemented')],
  ['ignores', xml('ListBucketResult', '<IsTruncated>true</IsTruncated>')],
])('a server with a complete ListObjectsV2 can be listed although it %s ListObjectVersions', async (_, versions) => {
  expect(await listed({ server: 'other', dropsTails: false, versions })).toEqual(LIVE);
});

const DENYING: Behaviour = { server: 'SeaweedFS 30GB 4.18', dropsTails: true, versions: refusal(403, 'AccessDenied') };

test.each([
  ['some objects', BACKUP],
  ['no object', entries('g1/log-', 12, 2)],
])(
  'a SeaweedFS listing of a versioned bucket that returns %s fails if ListObjectVersions is denied',
  async (_, backup) => {
    await expect(listed(DENYING, backup)).rejects.toThrow('permit s3:ListBucketVersions');
  },
);

test('an unversioned SeaweedFS bucket can be listed although ListObjectVersions is denied', async () => {
  expect(await listed(DENYING, entries('g1/log-', 0, 2))).toEqual(['g1/log-000', 'g1/log-001']);
});

test.each([
  ['InternalError', refusal(500, 'InternalError')],
  ['no end', xml('ListVersionsResult', '<IsTruncated>true</IsTruncated><NextKeyMarker>same</NextKeyMarker>')],
])(
  'a listing whose ListObjectVersions check fails (%s) throws instead of returning too few objects',
  async (message, versions) => {
    await expect(listed({ server: 'nginx', dropsTails: true, versions })).rejects.toThrow(message);
  },
);
