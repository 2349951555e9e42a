import { join } from 'node:path';
import { expect, test } from 'vitest';
import { LogGenerator } from '../../../bench/replay/log.ts';
import { Replayer } from '../../../bench/replay/replayer.ts';
import { tempDir } from '../../support/temp-dir.ts';

async function stateHashOf(seed: number, isRestarted: boolean): Promise<number> {
  const directory = tempDir('replay-');
  const log = new LogGenerator({ nodes: 100, pods: 100, objectBytes: 2000, periodSeconds: 10, seed });
  let replayer = new Replayer(join(directory, 'data.mdb'));
  await replayer.replay(log.preload());
  for (let period = 0; period < 4; period++) {
    await replayer.replay(log.period());
    if (!isRestarted) continue;
    replayer.close();
    replayer = new Replayer(join(directory, 'data.mdb'));
  }
  const hash = replayer.stateHash();
  replayer.close();
  return hash;
}

test('the state hash of a replay depends on the log, and not on restarts', async () => {
  const hash = await stateHashOf(1, false);
  expect(await stateHashOf(1, true)).toBe(hash);
  expect(await stateHashOf(2, false)).not.toBe(hash);
});
