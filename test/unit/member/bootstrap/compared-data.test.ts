/** Whether a member joined by the log alone is read from the log's first file, which may be on its way out. */
import { expect, test, vi } from 'vitest';
import { compareOnce, isKnownWhole, joinedByLog } from '#member/bootstrap/compared-data.ts';
import { encodeConfChange, EntryType } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { readFileBytes, writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DATA_DIR, DataDirectory, WAL_DIR } from './data-directory.ts';

async function founded(founder: bigint): Promise<DataDirectory> {
  const directory = new DataDirectory();
  const data = encodeConfChange({ nodeId: founder });
  const entry = { type: EntryType.EntryConfChange, term: BOOTSTRAP_TERM, index: 1, data };
  await directory.writeLog({ term: BOOTSTRAP_TERM, vote: 0n, commit: 1 }, [], [entry]);
  return directory;
}

test('a member joined by the log where others founded the cluster in it', async () => {
  const { files } = await founded(7n);
  const place = { files, dataDir: DATA_DIR, walDir: WAL_DIR };
  expect(joinedByLog(place, 1n)).toBe(true);
  expect(joinedByLog(place, 7n)).toBe(false);
});

test('a first file that is deleted while it is looked for tells nothing, and is no error', async () => {
  const { files } = await founded(7n);
  const names = files.list(WAL_DIR);
  const place = { files, dataDir: DATA_DIR, walDir: WAL_DIR };
  for (const name of names) files.remove(`${WAL_DIR}/${name}`);
  files.list = () => names;
  expect(joinedByLog(place, 1n)).toBe(false);
});

test('a damaged first file does not stop the start, and leads to a comparison', async () => {
  const { files } = await founded(7n);
  const path = `${WAL_DIR}/${files.list(WAL_DIR).find((name) => name.endsWith('.wal'))}`;
  const bytes = readFileBytes(files, path);
  bytes[24]! ^= 1;
  writeFileAtomic(files, path, bytes);
  files.open(`${WAL_DIR}/0000000000000001-0000000000000002.wal`, 'create').close();
  expect(joinedByLog({ files, walDir: WAL_DIR }, 7n)).toBe(true);
});

test.each([
  [true, '3.7.0', true],
  [true, '3.6.0', false],
  [true, undefined, false],
  [false, '3.7.0', false],
])('started empty: %s, cluster version %s: the comparison is skipped: %s', (startedEmpty, version, isSkipped) => {
  expect(isKnownWhole(startedEmpty, version)).toBe(isSkipped);
});

test('two members that lack data wait for the silent third, and ask each other only once', async () => {
  const asked: string[] = [];
  const hashKv = ([url = '']: string[]): Promise<unknown> => {
    asked.push(url);
    if (url === 'complete' && asked.length < 4) return Promise.reject(new Error('down'));
    return Promise.resolve({ header: { revision: url === 'complete' ? 500 : 1 } });
  };
  const server = {
    memberId: 0n,
    cluster: { members: () => ['self', 'lacking', 'complete'].map((url, at) => ({ id: BigInt(at), peerURLs: [url] })) },
    calls: { hashKv },
    core: { linearizable: () => Promise.resolve() },
    clock: { after: (_: number, run: () => void) => run() },
    store: { currentRev: 1 },
    node: { isLeader: false },
    logger: silentLogger,
  };
  const write = vi.fn<(name: string, result: string) => void>();
  await compareOnce(server as never, { write } as never, () => false, vi.fn());
  expect(write.mock.calls).toEqual([['compared', 'lacking']]);
  expect(asked).toEqual(['lacking', 'complete', 'complete', 'complete']);
});
