import { beforeEach, expect, test } from 'vitest';
import { crc32c } from '#core/base/crc32c.ts';
import { snapName, writeSnapFile } from '#adapters/storage/snap/snap-files.ts';
import { MemoryFileSystem } from '../../../../support/memory-file-system.ts';
import { StoredSnapshots } from '../../../../support/stored-snapshots.ts';
import { toHex } from '../../../../support/hex.ts';

const DIR = '/data/member/snap';

let fs: MemoryFileSystem;
let snaps: StoredSnapshots;

beforeEach(() => {
  fs = new MemoryFileSystem();
  snaps = new StoredSnapshots(fs, DIR);
});

function write(term: number, index: number): void {
  const confState = { voters: [7n] };
  writeSnapFile(fs, DIR, { data: new Uint8Array(20).fill(index), metadata: { term, index, confState } });
}

test('a .snap file round-trips', () => {
  write(2, 300);
  expect(fs.list(DIR)).toEqual(['0000000000000002-000000000000012c.snap']);
  const snapshot = snaps.newest();
  expect(snapshot?.metadata).toMatchObject({ index: 300, term: 2, confState: { voters: [7n] } });
  expect(snapshot?.data).toEqual(new Uint8Array(20).fill(300));
});

test("a .snap file holds the checksum and the snapshot in etcd's format", () => {
  writeSnapFile(fs, DIR, { data: Uint8Array.of(0x61), metadata: { term: 2, index: 3, confState: { voters: [7n] } } });
  const snapshot = ['0a0161', '120a', '0a04', '08072800', '1003', '1802'].join('');
  const crc = crc32c(0, Buffer.from(snapshot, 'hex'));
  const varint = [0, 7, 14, 21, 28].map((shift) => ((crc >>> shift) & 0x7f) | (shift === 28 ? 0 : 0x80));
  expect(toHex(fs.bytesOf(`${DIR}/${snapName(2, 3)}`))).toBe(
    `08${Buffer.from(varint).toString('hex')}12${(snapshot.length / 2).toString(16).padStart(2, '0')}${snapshot}`,
  );
});

test('after a crash at any step, a .snap file is either complete or absent', () => {
  for (let step = 1; step < 12; step++) {
    fs = new MemoryFileSystem({ seed: step });
    snaps = new StoredSnapshots(fs, DIR);
    write(1, 1);
    fs.faults.powerLossAtStep = fs.steps + step;
    let returned = true;
    try {
      write(1, 2);
    } catch {
      returned = false;
    }
    fs.crash();
    const index = snaps.newest()?.metadata?.index;
    expect(returned ? [2] : [1, 2]).toContain(index);
  }
});
