/** A replay's memory and disk space depend on the database and the memory plan, and not on the length of the log. */
import { copyFileSync, lstatSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { memoryLimitBytes } from '#adapters/platform/memory-limit.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import type { Entry } from '#core/gen/raftpb.ts';
import { encodeCompactionRequest, encodePutRequest } from '#core/gen/rpc.ts';
import { NoSpaceError } from '#core/mvcc/backend.ts';
import { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import { bootstrapDirectory, directoryAccess, memberDeps } from '#member/offline/offline-member.ts';
import { replayLog } from '#member/offline/replay-log.ts';
import { readRaftState } from '#member/restore/restore-backup.ts';
import { planMemory } from '#server/memory-plan.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const MIB = 1024 ** 2;
const ROUNDS = 40;
/** Each round rewrites them, and compacts. */
const KEYS = 10;
const VALUE = new Uint8Array(MIB / KEYS).fill(7);

const root = tempDir('quorate-replay-', afterAll);

beforeAll(async () => {
  const dataDir = join(root, 'empty');
  await bootstrapDirectory(dataDir, 'a', 'http://127.0.0.1:2380', 'token');
  const directory = { dataDir, walDir: '', workDir: join(root, 'copy'), committedOnly: false };
  await directoryAccess.saveDirectory(directory, join(root, 'empty.db'), () => {});
});

/** Resolves to the database's applied index. */
async function prepare(workDir: string): Promise<number> {
  const directory = new DataDirectory(new NodeFileSystem(), { dataDir: workDir });
  directory.create();
  const database = join(directory.databaseDir, ETCD_DATABASE_FILE);
  copyFileSync(join(root, 'empty.db'), database);
  return (await readRaftState(database)).appliedIndex;
}

function takenBytes(dir: string): number {
  const paths = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  return paths.reduce(
    (sum, path) => sum + 512 * (lstatSync(join(dir, path), { throwIfNoEntry: false })?.blocks ?? 0),
    0,
  );
}

test("offline work plans for the process's memory limit", () => {
  expect(memberDeps(root).platform.memory?.availableBytes).toBe(memoryLimitBytes());
});

test.each([undefined, 30 * KEYS + 5])(
  'a compacted log of 40 MiB is replayed in 256 MiB with little read-ahead and space (through revision %s)',
  { timeout: 60_000 },
  async (throughRevision) => {
    const workDir = join(root, `work-${throughRevision}`);
    let index = await prepare(workDir);
    let appliedIndex = index;
    const peak = { diskBytes: 0, aheadRounds: 0 };
    const entryOf = (request: Parameters<typeof encodeInternalRaftRequest>[0]): Entry => {
      index++;
      return {
        type: 0,
        term: 2,
        index,
        data: encodeInternalRaftRequest({ header: { ID: BigInt(index) }, ...request }),
      };
    };
    async function* entries(): AsyncGenerator<Entry[]> {
      for (let round = 1; round <= ROUNDS; round++) {
        peak.diskBytes = Math.max(peak.diskBytes, takenBytes(workDir));
        peak.aheadRounds = Math.max(peak.aheadRounds, (index - appliedIndex) / (KEYS + 1));
        const puts = Array.from({ length: KEYS }, (_, key) =>
          entryOf({ put: encodePutRequest({ key: Uint8Array.of(key + 1), value: VALUE }) }),
        );
        yield await Promise.resolve([
          ...puts,
          entryOf({ compaction: encodeCompactionRequest({ revision: round * KEYS }) }),
        ]);
      }
    }
    const base = memberDeps(workDir);
    const memory = planMemory({ availableBytes: 256 * MIB, cpus: 1, hasBackup: true });
    const member = { ...base, platform: { ...base.platform, memory } };
    const observe = (_: unknown, entry?: { index: number }): void => void (appliedIndex = entry?.index ?? appliedIndex);
    const saved = `${workDir}.db`;
    const revision = await replayLog(
      { workDir, entries: entries(), throughRevision, member, observe },
      async ({ snapshots }) => {
        await snapshots.save(saved);
      },
    );
    expect(revision).toBe(throughRevision ?? ROUNDS * KEYS + 1);
    expect(peak.aheadRounds).toBeLessThanOrEqual(4);
    expect(peak.diskBytes).toBeLessThan(20 * MIB);
    expect(lstatSync(saved).size).toBeLessThan(2 * MIB);
  },
);

test('a replay fails instead of waiting when the volume refuses a commit', { timeout: 60_000 }, async () => {
  const workDir = join(root, 'full');
  const index = (await prepare(workDir)) + 1;
  const base = memberDeps(workDir);
  let isFull = false;
  const openBackend: typeof base.platform.openBackend = (path, noSync) => {
    const backend = base.platform.openBackend(path, noSync);
    if (isFull) backend.commit = (_batch, done) => void setImmediate(done, new NoSpaceError('no space left'));
    return backend;
  };
  async function* entries(): AsyncGenerator<Entry[]> {
    isFull = true;
    const put = encodePutRequest({ key: Uint8Array.of(1), value: VALUE });
    yield await Promise.resolve([
      { type: 0, term: 2, index, data: encodeInternalRaftRequest({ header: { ID: 1n }, put }) },
    ]);
  }
  const member = { ...base, platform: { ...base.platform, openBackend } };
  await expect(
    replayLog({ workDir, entries: entries(), throughRevision: undefined, member }, () => Promise.resolve()),
  ).rejects.toThrow('no space left');
});
