/**
 * Prints the rows of every table in a data file as JSON, using only the public API of the lmdb package. It is a process of
 * its own because that package and quorate each initialise the native add-on for themselves.
 */
import { createHash } from 'node:crypto';
import { open } from 'lmdb';

const [path = '', ...tables] = process.argv.slice(2);
const root = open({ path, noSubdir: true, readOnly: true, maxDbs: tables.length });
const contents = tables.map((name) => {
  const table = root.openDB<Buffer, Buffer>({ name, encoding: 'binary', keyEncoding: 'binary' });
  const rows = Array.from(table.getRange(), ({ key, value }) => {
    // A lookup descends through the branch pages, whose keys a scan never compares.
    const hex = Buffer.from(key).toString('hex');
    const digest = createHash('sha256').update(value).digest('hex');
    if (!table.doesExist(Buffer.from(hex, 'hex'))) throw new Error(`lookup of ${hex} in ${name} failed`);
    return [hex, digest];
  });
  return [name, rows];
});
await root.close();
console.log(JSON.stringify(Object.fromEntries(contents)));
