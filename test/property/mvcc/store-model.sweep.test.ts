import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { openDatabase } from '#adapters/storage/database/open.ts';
import { StoreRig } from '../../model/mvcc-rig.ts';
import { expectSameEverywhere, step } from '../../model/mvcc-steps.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { sampleSize } from '../../support/test-length.ts';

const MEMORY_SEEDS = sampleSize(60);
const LMDB_SEEDS = sampleSize(4);
const STEPS = 120;

function seeds(count: number): number[] {
  return Array.from({ length: count }, (_, seed) => seed);
}

function liveKeys({ model }: StoreRig): number {
  return model.liveAt(model.revision).length;
}

test.each(seeds(MEMORY_SEEDS))(
  'the MVCC store matches its reference model under random operations, seed %i',
  (seed) => {
    const random = new SeededRandom(seed);
    const rig = StoreRig.inMemory();
    for (let i = 0; i < STEPS; i++) {
      step(rig, random);
      expect(rig.store.keyCount).toBe(liveKeys(rig));
    }
    expectSameEverywhere(rig);
    rig.close();
  },
);

test.each(seeds(LMDB_SEEDS))(
  'the MVCC store on LMDB matches its reference model under random operations, seed %i',
  async (seed) => {
    const dir = tempDir('mvcc-lmdb-');
    const open = (): ReturnType<typeof openDatabase> => openDatabase({ path: join(dir, 'data.mdb'), noSync: true });
    const random = new SeededRandom(seed);
    const rig = new StoreRig(open());
    for (let i = 0; i < STEPS; i++) {
      step(rig, random);
      // Occasionally let a background flush complete.
      if (random.below(3) === 0) await setImmediate();
      if (random.below(30) > 0) continue;
      await rig.flushed();
      rig.reopen();
    }
    expect(rig.store.keyCount).toBe(liveKeys(rig));
    expectSameEverywhere(rig);
    await rig.flushed();
    rig.close();

    const reopened = new StoreRig(open(), rig.model);
    expectSameEverywhere(reopened);
    reopened.close();
  },
);
