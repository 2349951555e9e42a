import Table from 'cli-table3';
import { expect, onTestFinished, test, vi } from 'vitest';
import { chainsOf } from '#tools/cli/data/list-backups.ts';
import { readCatalog } from '#adapters/backup/catalog.ts';
import { textTable } from '#tools/cli/write-out.ts';

const padded = (value: number): string => String(value).padStart(16, '0');

/** A snapshot every four hours, and a log object every hour. */
function namesOf(hour: number): string[] {
  const [from, to, ms] = [10 + hour * 1000, 1010 + hour * 1000, 1.7e12 + hour * 3_600_000];
  const log = `log-${padded(from + 1)}-${padded(to)}-2-${to}-${ms + 3_600_000}-${to}`;
  const names = hour % 4 === 0 ? [`snapshot-${padded(from)}-2-${from}-${ms}-${from}`, log] : [log];
  return names.map((name) => `g00000001-00000000-plain/${name}.${padded(0)}`);
}

/** How often a listing of this many hours reads a field of a log object. */
function readsOf(hours: number): number {
  const names = Array.from({ length: hours }, (_, hour) => namesOf(hour)).flat();
  const generation = readCatalog(names.map((name) => ({ name, bytes: 1 })))[0]!;
  let reads = 0;
  const get = (log: object, field: string | symbol): unknown => {
    reads++;
    return Reflect.get(log, field);
  };
  const chains = chainsOf({ ...generation, logs: generation.logs.map((log) => new Proxy<typeof log>(log, { get })) });
  expect(chains.map(({ logs }) => logs.length)).toEqual(Array.from({ length: hours / 4 }, () => 4));
  return reads;
}

test("a listing's work is proportional to the backup's length", () => {
  expect(readsOf(800)).toBeLessThan(10 * readsOf(100));
});

test.each([1, 31, 32, 100])(
  'a table of %i rows is drawn in short sections, and looks like one table',
  async (count) => {
    const rows = Array.from({ length: count }, (_, at) => [String(at ** 3), at === count - 1 ? '広い\ntwo' : 'ok']);
    const whole = new Table({ style: { head: [], border: [] }, colAligns: ['right', 'right'] });
    whole.push(
      ['A', 'B'].map((content) => ({ content, hAlign: 'center' as const })),
      ...rows,
    );
    const expected = whole.toString();
    const draw = vi.spyOn(Table.prototype, 'toString');
    onTestFinished(() => draw.mockRestore());
    expect(await textTable(['A', 'B'], rows)).toBe(expected);
    expect(Math.max(...(draw.mock.contexts as unknown[][]).map(({ length }) => length))).toBe(Math.min(count + 1, 32));
  },
);
