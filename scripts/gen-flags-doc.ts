/**
 * Generates docs/flags.md from the option table, docs/compatibility.md and docs/command-reference.md. With --check it
 * writes nothing, and fails if a file is stale.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { flagsDoc } from '#adapters/config/flags-doc.ts';

const FILE = join(import.meta.dirname, '..', 'docs', 'flags.md');

const wanted = await format(flagsDoc(), { ...(await resolveConfig(FILE)), parser: 'markdown' });
if (!process.argv.includes('--check')) {
  writeFileSync(FILE, wanted);
} else if (!existsSync(FILE) || readFileSync(FILE, 'utf8') !== wanted) {
  console.error('docs/flags.md is stale; run: node_modules/.bin/node scripts/gen-flags-doc.ts');
  process.exitCode = 1;
}
await import('./gen-compatibility-doc.ts');
await import('./gen-command-reference.ts');
