/** Whether a member joined by the log alone is read from the log's first file, which may be on its way out. */
import { expect, test } from 'vitest';
import { joinedByLog } from '../../../src/bootstrap/compared-data.ts';
import { encodeConfChange, EntryType } from '../../../src/gen/raftpb.ts';
import { BOOTSTRAP_TERM } from '../../../src/server/raft/bootstrap.ts';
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
