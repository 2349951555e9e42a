import { Duplex } from 'node:stream';
import { expect, test, vi } from 'vitest';
import type { Connection } from '#tools/cli/client/connection.ts';
import { watchHistory } from '#tools/cli/undo/watch-history.ts';
import { ALL_KEYS } from '#tools/undo/history.ts';

test('a history search times out and cancels its watch if the member sends nothing', async () => {
  const stream = Object.assign(new Duplex({ objectMode: true, read: () => {}, write: () => {} }), {
    cancel: vi.fn<() => void>(),
  });
  const connection = {
    client: { makeBidiStreamRequest: () => stream },
    route: { endpoint: 'a:1' },
    settings: { commandTimeoutMs: 100 },
  } as unknown as Connection;
  const search = watchHistory(connection, { deletions: ALL_KEYS, puts: [] }, 5, () => {});
  await expect(search).rejects.toThrow('a:1 sent no history for 0.1 s');
  expect(stream.cancel).toHaveBeenCalled();
});
