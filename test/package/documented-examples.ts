/** The examples in docs/embedding.md, by file name. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const PAGE = join(import.meta.dirname, '../../docs/embedding.md');
const EXAMPLE = /<!-- example: (\S+) -->\n\n```js\n([^`]*(?:`[^`]+`[^`]*)*?)\n```\n/g;

export function documentedExamples(): ReadonlyMap<string, string> {
  const found = readFileSync(PAGE, 'utf8').matchAll(EXAMPLE);
  return new Map(Array.from(found, ([, name = '', text = '']) => [name, text]));
}
