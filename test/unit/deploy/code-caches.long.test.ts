/**
 * With an unexpected option, V8 silently ignores the code caches. A start then takes 33% to 100% more CPU time
 * (docs/internals/adr/0006-start.md).
 */
import { execFile } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, test } from 'vitest';
import nodeOptions from '../../../scripts/node-options.json' with { type: 'json' };
import { quorateCommand, withBundle } from '../../support/quorate-process.ts';
import { tempDir } from '../../support/temp-dir.ts';

const BUILD_MS = 60_000;

const dir = tempDir('quorate-caches-', afterAll);

test("V8 accepts Node's code cache for built-in modules under the server's options", async () => {
  const { compiledWithCache, compiledWithoutCache } = (await outputOf(
    ['--expose-internals'],
    `const { internalBinding } = require('internal/test/binding');
     require('node:http2');
     const { compiledWithCache, compiledWithoutCache } = internalBinding('builtins').getCacheUsage();
     console.log(JSON.stringify({ compiledWithCache: [...compiledWithCache], compiledWithoutCache: [...compiledWithoutCache] }));`,
  )) as { compiledWithCache: string[]; compiledWithoutCache: string[] };
  expect(compiledWithoutCache).toEqual([]);
  expect(compiledWithCache).toContain('http2');
});

test("V8 accepts the bundle's code cache under the server's options", { timeout: BUILD_MS }, async () => {
  await withBundle(async () => {
    const bundle = quorateCommand().args.at(-1) ?? '';
    const name = `${basename(bundle, 'mjs')}program-`;
    const program = readdirSync(dirname(bundle)).find((file) => file.startsWith(name) && file.endsWith('.js')) ?? '';
    const isRejected = await outputOf(
      [],
      `const { readFileSync } = require('node:fs');
       const path = ${JSON.stringify(join(dirname(bundle), program))};
       const cachedData = readFileSync(\`\${path}.\${process.version}-\${process.arch}.cache\`);
       const script = new (require('node:vm').Script)(readFileSync(path, 'latin1'), { filename: path, cachedData });
       console.log(script.cachedDataRejected);`,
    );
    expect(isRejected).toBe(false);
  });
});

/** What a script prints when it is run with the server's Node options. */
async function outputOf(options: readonly string[], script: string): Promise<unknown> {
  const file = join(dir, 'script.cjs');
  writeFileSync(file, script);
  const { stdout } = await promisify(execFile)(process.execPath, [...nodeOptions, ...options, file]);
  return JSON.parse(stdout);
}
