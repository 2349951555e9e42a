/** Generates the benchmark tables and the chart of the documents from bench/published.json. With --check, fails if a page is stale. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { pages, readPublished } from '../bench/report/published.ts';

const isCheck = process.argv.includes('--check');
for (const { path, text } of await pages(readPublished())) {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  if (isCheck) {
    console.error(`${path} does not match bench/published.json: run node scripts/gen-figures.ts`);
    process.exitCode = 1;
  } else {
    writeFileSync(path, text);
  }
}
