/**
 * Records the public interface of a release, which test/integration/releases/released-interface.long.test.ts then requires
 * of every later one:
 *
 *   node test/releases/interface/record.ts <version> <built checkout of the release>
 */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Checkout } from './checkout.ts';
import { readInterface } from './read-interface.ts';

const [, , version, dir] = process.argv;
if (version === undefined || dir === undefined) throw new Error('usage: record.ts <version> <built checkout>');
const root = resolve(dir);
const checkout = new Checkout(root, {
  kind: 'quorate',
  file: process.execPath,
  args: [join(root, 'dist/quorate.mjs')],
});
const lists = await readInterface(checkout);
writeFileSync(join(import.meta.dirname, `${version}.json`), `${JSON.stringify(lists, undefined, 2)}\n`);
