/** joinedByLog() reads the first WAL segment, which may be deleted concurrently. */
import { expect, test, vi } from 'vitest';
import { compareOnce, isKnownWhole, joinedByLog } from '#member/bootstrap/compared-data.ts';
import { encodeConfChange, EntryType } from '#core/gen/raftpb.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { BOOTSTRAP_TERM } from '#server/raft/bootstrap.ts';
import { readFileBytes, writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DATA_DIR, DataDirectory, WAL_DIR } from './data-directory.ts';

async function bootstrappedBy(initialMember: bigint): Promise<DataDirectory> {
  const directory = new DataDirectory();
  const data = encodeConfChange({ nodeId: initialMember });
  const entry = { type: EntryType.EntryConfChange, term: BOOTSTRAP_TERM, index: 1, data };
  await directory.writeLog({ term: BOOTSTRAP_TERM, vote: 0n, commit: 1 }, [], [entry]);
  return directory;
}

test('joinedByLog is true if the WAL begins with other initial members, and false for an initial member', async () => {
  const { files } = await bootstrappedBy(7n);
  const location = { files, dataDir: DATA_DIR, walDir: WAL_DIR };
  expect(joinedByLog(location, 1n)).toBe(true);
  expect(joinedByLog(location, 7n)).toBe(false);
});

test('joinedByLog returns false instead of throwing if the first WAL segment is deleted concurrently', async () => {
  const { files } = await bootstrappedBy(7n);
  const names = files.list(WAL_DIR);
  const location = { files, dataDir: DATA_DIR, walDir: WAL_DIR };
  for (const name of names) files.remove(`${WAL_DIR}/${name}`);
  files.list = () => names;
  expect(joinedByLog(location, 1n)).toBe(false);
});

test('joinedByLog returns true instead of throwing if the first WAL segment is damaged', async () => {
  const { files } = await bootstrappedBy(7n);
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

test('two members that lack data wait for the unreachable third member, and query each other only once', async () => {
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
  await compareOnce(server as never, { write } as never, new AbortController().signal, vi.fn());
  expect(write.mock.calls).toEqual([['compared', 'lacking']]);
  expect(asked).toEqual(['lacking', 'complete', 'complete', 'complete']);
});
