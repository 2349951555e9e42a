/** The markers keep the names and encodings that earlier releases read. */
import { expect, test, vi } from 'vitest';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import { MARKERS, type MarkerName, type Markers } from '#member/bootstrap/directory/markers.ts';
import { writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { MemoryFileSystem } from '../../../support/memory-file-system.ts';

const VOTER = { isCertain: true };
const NO_REPAIRS = { detections: 0, recentMs: [], repairs: {} };

function setUp(): { files: MemoryFileSystem; directory: DataDirectory } {
  const files = new MemoryFileSystem();
  files.makeDir('/data/member', 0o700);
  return { files, directory: new DataDirectory(files, { dataDir: '/data' }) };
}

test.each<[string, string, Markers]>([
  ['rejoining', 'rolled back in term 0', { rejoining: VOTER }],
  ['rejoining', 'new voter', { rejoining: { ...VOTER, isCertain: false } }],
  [
    'rejoining',
    'new voter, from entry 9 of term 6',
    { rejoining: { isCertain: false, voteFloor: { index: 9, term: 6 } } },
  ],
  ['rejoining', 'rolled back in term 7', { rejoining: { ...VOTER, rollbackTerm: 7 } }],
  [
    'rejoining',
    'rolled back in term 7, from entry 9 of term 6',
    { rejoining: { ...VOTER, rollbackTerm: 7, discardedEnd: { index: 9, term: 6 } } },
  ],
  ['compared', 'lacking', { compared: 'lacking' }],
  ['diverged', 'a conflict\n', { diverged: 'a conflict' }],
  ['authoritative', '', { authoritative: true }],
  ['running', '\0\0', { running: 2 }],
  ['repairs', '{"detections":0,"recentMs":[],"repairs":{}}', { repairs: NO_REPAIRS }],
  ['peers', 'member a of cluster b', { peers: { memberId: 10n, clusterId: 11n, members: [] } }],
  [
    'forced-new-cluster',
    '--force-new-cluster was carried out. Start once without it, to use it again.\n',
    { forced: true },
  ],
  ['automatic-restore', '{"importCopy":"etcd-original"}\n', { automaticRestore: { importCopy: 'etcd-original' } }],
  ['supersedes-backup', '{"generations":"all"}\n', { superseded: 'all' }],
  ['supersedes-backup', '{"generations":{"g":4}}\n', { superseded: { g: 4 } }],
])('the marker file %s is encoded as %j', (file, text, markers) => {
  const { files, directory } = setUp();
  directory.writeMarkers(markers);
  if (file !== 'running') files.crash();
  expect(Buffer.from(files.bytesOf(`/data/member/${file}`)).toString()).toBe(text);
  expect(directory.readMarkers()).toEqual(markers);
});

test.each(['voter', 'learner', 'voter beside abc'])('the role %j that release 0.4.0 stored is ignored', (role) => {
  expect(MARKERS.rejoining.decode(role, '')).toEqual({ isCertain: true });
  expect(MARKERS.rejoining.decode(`new ${role}`, '')).toEqual({ isCertain: false });
});

test.each<[string, string, object]>([
  ['rejoining', '', { rejoining: VOTER }],
  ['rejoining', 'voter beside ?', { rejoining: VOTER }],
  ['rejoining', 'rolled back in term 7, from', { rejoining: VOTER }],
  ['diverged', '', { diverged: '' }],
  ['repairs', '{', { repairs: { ...NO_REPAIRS, pending: expect.anything() as unknown } }],
  ['peers', '?', {}],
  ['automatic-restore', '{"importCopy":"member"}', { automaticRestore: {} }],
  ['supersedes-backup', 'null', { superseded: {} }],
])('the marker %s with the malformed content %j is read as its safe default', (file, text, markers) => {
  const { files, directory } = setUp();
  writeFileAtomic(files, `/data/member/${file}`, Buffer.from(text));
  expect(directory.readMarkers()).toEqual(markers);
});

test.each(Object.keys(MARKERS) as MarkerName[])('a failed read of %s throws the system error', (name) => {
  const { files, directory } = setUp();
  writeFileAtomic(files, `/data/member/${MARKERS[name].file}`, Buffer.from('x'));
  const failure = Object.assign(new Error('i/o error'), { code: 'EIO' });
  for (const method of ['open', 'sizeOf'] as const) {
    // Only its length is read.
    if (name === 'running' && method === 'open') continue;
    vi.spyOn(files, method).mockImplementationOnce(() => {
      throw failure;
    });
    expect(() => directory.read(name)).toThrow(failure);
  }
});
