import { once } from 'node:events';
import { existsSync, linkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { removeStaleSocket } from '#server/stale-socket.ts';
import { tempDir } from '../../support/temp-dir.ts';

test('a socket is removed only once its server has ended, and another file never', async () => {
  const dir = tempDir('socket-');
  const [bound, path, file] = [join(dir, 'bound'), join(dir, 'socket'), join(dir, 'file')];
  {
    await using server = createServer((socket) => socket.destroy()).listen(bound);
    await once(server, 'listening');
    // Closing removes only the first name. The second stays, as after a kill.
    linkSync(bound, path);
    await removeStaleSocket(path);
    expect(existsSync(path)).toBe(true);
  }
  writeFileSync(file, '');
  for (const each of [bound, path, file]) await removeStaleSocket(each);
  expect([existsSync(path), existsSync(file)]).toEqual([false, true]);
});
