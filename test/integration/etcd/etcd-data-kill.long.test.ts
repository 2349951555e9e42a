/** kill -9 while quorate migrates an etcd data directory: the next start finishes or repeats the migration. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readdirSync, readFileSync, watch } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { encodeKeyValue } from '#core/mvcc/key-value.ts';
import { encodeRevision } from '#core/mvcc/revision.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DatabaseWriter } from '#adapters/storage/bbolt/database-writer.ts';
import { GatheringFile } from '#adapters/storage/gathering-file.ts';
import { guardBytes } from '#adapters/storage/bbolt/guard.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { quorateOutput } from '../../support/run-subcommand.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { DATABASE_FILE, FORMAT_1_FILE } from '#adapters/storage/database-files.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

const KEYS = 8000;
const dir = tempDir('etcd-data-kill-', afterAll);
let original: string;
let hash: unknown;

withBundleForFile();

beforeAll(async () => {
  const file = join(dir, 'backup.db');
  writeDatabase(file);
  original = join(dir, 'original');
  await quorateOutput('snapshot', 'restore', file, '--data-dir', original, '--skip-hash-check');
  hash = JSON.parse(await quorateOutput('hashkv', file, '-w', 'json'));
});

function writeDatabase(path: string): void {
  const file = new NodeFileSystem().open(path, 'create');
  const gathered = new GatheringFile(file);
  const writer = new DatabaseWriter(gathered);
  writer.beginBucket('key');
  for (let at = 0; at < KEYS; at++) {
    const main = at + 2;
    const kv = encodeKeyValue(utf8Encode(`key/${at % 3000}`), main, main, 1, new Uint8Array(200).fill(at), 0n);
    writer.add(encodeRevision(main, 0), kv);
  }
  writer.endBucket();
  writer.beginBucket('meta');
  writer.endBucket();
  writer.finish();
  gathered.flush();
  file.close();
}

/**
 * Starts on the directory and kills the process when the file appears in member/snap. Throws if the process exits
 * first.
 */
async function killWhenFileAppears(name: string, dataDir: string): Promise<void> {
  const { file, args } = quorateCommand();
  const urls = ['client', 'peer'].map((kind) => `--listen-${kind}-urls=unix://${join(dataDir, kind)}`);
  // The file may exist for less than a millisecond, so polling would miss it.
  const watcher = watch(join(dataDir, 'member/snap'), (_, appeared) => {
    if (appeared === name) child.kill('SIGKILL');
  });
  const child = spawn(file, [...args, `--data-dir=${dataDir}`, ...urls, '--advertise-client-urls=http://localhost:1'], {
    stdio: 'ignore',
  });
  await once(child, 'exit');
  watcher.close();
  if (child.exitCode !== null) throw new Error(`it ended with exit code ${child.exitCode}`);
}

test.each(['import.mdb.tmp', 'import.mdb', 'import.v2.aside', FORMAT_1_FILE, DATABASE_FILE, 'db.tmp'])(
  "a migration of etcd's data that is killed when %s appears completes at the next start",
  async (name) => {
    const dataDir = join(dir, name);
    cpSync(original, dataDir, { recursive: true });
    const snap = join(dataDir, 'member/snap');
    await killWhenFileAppears(name, dataDir);
    const isTaken = existsSync(join(snap, DATABASE_FILE));
    // If etcd started now, it would find its own database or the guard file.
    const isGuarded = readFileSync(join(snap, 'db')).equals(guardBytes());
    if (!isTaken || !isGuarded) expect(readFileSync(join(snap, 'db')).equals(originalDatabase())).toBe(true);
    const quorate = await startQuorate({ dataDir, readyTimeoutMs: 90_000 });
    const client = new RawClient(quorate.endpoint);
    try {
      const found = await client.hashKv(0);
      expect({ hash: found.hash, revision: Number(found.header.revision) }).toEqual({
        hash: (hash as { hash: number }).hash,
        revision: KEYS + 1,
      });
    } finally {
      client.close();
      await quorate.stop();
    }
    expect(readFileSync(join(dataDir, 'member/etcd-original/member/snap/db')).equals(originalDatabase())).toBe(true);
    expect(readdirSync(join(dataDir, 'member/etcd-original/member/wal')).length).toBe(1);
    expect(readdirSync(snap).filter((left) => !left.startsWith(DATABASE_FILE))).toEqual(['db', FORMAT_1_FILE]);
    expect(readFileSync(join(snap, 'db')).equals(guardBytes())).toBe(true);
  },
);

function originalDatabase(): Buffer {
  return readFileSync(join(original, 'member/snap/db'));
}
