import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';

const SOURCE = new URL('../../support/free-port.ts', import.meta.url).href;
/** Two random choices of this many ports would share about 12. */
const PORTS = 500;

test('two processes never receive the same port, although neither listens on it', async () => {
  const own = await Promise.all(Array.from({ length: PORTS }, freePort));
  const script = `import { freePort } from ${JSON.stringify(SOURCE)};
    console.log(JSON.stringify(await Promise.all(Array.from({ length: ${PORTS} }, freePort))));`;
  const other = JSON.parse(execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' }));
  expect(new Set([...own, ...other]).size).toBe(2 * PORTS);
});
