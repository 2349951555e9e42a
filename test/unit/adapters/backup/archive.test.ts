import { expect, test } from 'vitest';
import { StoreArchive } from '#adapters/backup/archive.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { SeededRandom } from '#core/base/random.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { MemoryStore } from './memory-store.ts';

const never = new AbortController().signal;

test('calls to the backup destination time out after 60 s if opening it hangs, and it is opened only once', async () => {
  const clock = new ManualClock();
  const openings: PromiseWithResolvers<ObjectStore>[] = [];
  const openStore = (): Promise<ObjectStore> => {
    const opening = Promise.withResolvers<ObjectStore>();
    openings.push(opening);
    return opening.promise;
  };
  const archive = new StoreArchive({ openStore, key: undefined, clock });
  for (let attempt = 0; attempt < 5; attempt++) {
    const failures = [archive.list(never), archive.write('g/x', [new Uint8Array(1)], never)].map((call) =>
      call.then(
        () => 'an answer',
        (error: unknown) => String(error),
      ),
    );
    clock.advance(60_000);
    expect(await Promise.all(failures)).toEqual(Array(2).fill('Error: no answer within 60 s'));
  }
  expect(openings).toHaveLength(1);
  // A shutdown does not wait for it.
  await archive.close();
});

test('listing the backup succeeds again once a destination whose opening timed out responds', async () => {
  const clock = new ManualClock();
  const store = new MemoryStore(new SeededRandom(1));
  store.heal();
  const opening = Promise.withResolvers<ObjectStore>();
  const archive = new StoreArchive({ openStore: () => opening.promise, key: undefined, clock });
  const late = archive.list(never).catch((error: unknown) => String(error));
  clock.advance(60_000);
  expect(await late).toContain('no answer');
  opening.resolve(store);
  expect(await archive.list(never)).toEqual([]);
  await archive.close();
});
