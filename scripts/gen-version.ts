/** Copies the version in package.json to the program and the chart. With --check, fails if a copy is stale. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import manifest from '../package.json' with { type: 'json' };

const IMAGE_TAG = /(?<=registry\.example\/quorate:)[^\s']+/g;
const COPIES: Readonly<Record<string, RegExp>> = {
  'src/adapters/config/version.ts': /(?<=QUORATE_VERSION = ')[^']+/g,
  'deploy/helm/quorate/Chart.yaml': /(?<=^(?:version|appVersion): ).+/gm,
  'deploy/kubernetes/statefulset.yaml': IMAGE_TAG,
  'deploy/kubernetes/without-volume.yaml': IMAGE_TAG,
};

for (const [name, pattern] of Object.entries(COPIES)) {
  const path = join(import.meta.dirname, '..', name);
  const text = readFileSync(path, 'utf8');
  if (text.search(pattern) === -1) throw new Error(`${name} has no version that matches ${pattern}`);
  const wanted = text.replaceAll(pattern, manifest.version);
  if (!process.argv.includes('--check')) writeFileSync(path, wanted);
  else if (text !== wanted) {
    console.error(`${name} does not have version ${manifest.version}: run \`npm run version\``);
    process.exitCode = 1;
  }
}
