import { renameSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { beforeEach, expect, test } from 'vitest';
import { createLogger } from '#adapters/observability/logger.ts';
import { RotatingFile, type RotationOptions } from '#adapters/observability/rotating-file.ts';
import { tempDir } from '../../../support/temp-dir.ts';

const OPTIONS: RotationOptions = { sizeBytesMax: 100, ageMsMax: 0, backupsMax: 0, localTime: false, compress: false };
const LINE = `${'x'.repeat(39)}\n`;
const DAY_MS = 86_400_000;

let dir = '';
let nowMs = 0;

beforeEach(() => {
  dir = tempDir('rotating-');
  nowMs = Date.UTC(2026, 0, 31, 23, 59, 59, 123);
});

function open(options: Partial<RotationOptions> = {}, name = 'etcd.log'): RotatingFile {
  return new RotatingFile(join(dir, name), { ...OPTIONS, ...options }, () => nowMs);
}

function text(name: string): string {
  return readFileSync(join(dir, name), 'utf8');
}

const files = (): string[] => readdirSync(dir).sort();

test('the log file is renamed with a timestamp before it would exceed its size limit', () => {
  const file = open();
  for (let i = 0; i < 5; i++) {
    file.write(`${i}${LINE}`);
    nowMs += 1000;
  }
  expect(files()).toEqual(['etcd-2026-02-01T00-00-01.123.log', 'etcd-2026-02-01T00-00-03.123.log', 'etcd.log']);
  expect(files().map((name) => text(name).length)).toEqual([82, 82, 41]);
  expect(
    files()
      .map((name) => text(name))
      .join(''),
  ).toBe([0, 1, 2, 3, 4].map((i) => `${i}${LINE}`).join(''));
  expect(statSync(join(dir, 'etcd.log')).mode & 0o777).toBe(0o600);
});

test("the previous run's log file is reused, and rotated when it is full", () => {
  writeFileSync(join(dir, 'etcd.log'), LINE + LINE);
  const file = open();
  file.write(LINE);
  expect(files()).toEqual(['etcd-2026-01-31T23-59-59.123.log', 'etcd.log']);
  expect(text('etcd.log')).toBe(LINE);
});

test('a line longer than the size limit gets a file of its own', () => {
  const file = open({ sizeBytesMax: 10 });
  file.write(LINE);
  file.write(LINE);
  expect(files().map((name) => text(name))).toEqual([LINE, LINE]);
});

test('rotations in one millisecond do not overwrite each other', () => {
  const file = open({ sizeBytesMax: 40 });
  for (let i = 0; i < 4; i++) file.write(`${i}${LINE.slice(1)}`);
  expect(files()).toEqual([
    'etcd-2026-01-31T23-59-59.123.log',
    'etcd-2026-01-31T23-59-59.124.log',
    'etcd-2026-01-31T23-59-59.125.log',
    'etcd.log',
  ]);
  expect(files().map((name) => text(name)[0])).toEqual(['0', '1', '2', '3']);
});

test('only backupsMax backups are kept, including compressed ones, and unrelated files are untouched', async () => {
  const others = ['etcd-2026-01-01.log', 'etcd-x.log', 'other-2026-01-01T00-00-00.000.log', 'etcd.log.1'];
  const old = ['etcd-2025-01-01T00-00-00.000.log', 'etcd-2025-01-02T00-00-00.000.log.gz'];
  for (const name of [...others, ...old]) writeFileSync(join(dir, name), name);
  const file = open({ sizeBytesMax: 40, backupsMax: 2 });
  await file.tidied();
  expect(files()).toEqual([...others, ...old, 'etcd.log'].sort());
  file.write(LINE);
  file.write(LINE);
  await file.tidied();
  expect(files()).toEqual(
    [...others, 'etcd-2025-01-02T00-00-00.000.log.gz', 'etcd-2026-01-31T23-59-59.123.log', 'etcd.log'].sort(),
  );
});

test('backups older than the maximum age are deleted', async () => {
  writeFileSync(join(dir, 'etcd-2026-01-29T00-00-00.000.log'), 'young enough');
  writeFileSync(join(dir, 'etcd-2026-01-28T00-00-00.000.log'), 'old');
  await open({ ageMsMax: 3 * DAY_MS }).tidied();
  expect(files()).toEqual(['etcd-2026-01-29T00-00-00.000.log', 'etcd.log']);
});

test('backups are compressed', async () => {
  const file = open({ sizeBytesMax: 40, compress: true });
  file.write(LINE);
  file.write(LINE);
  await file.tidied();
  expect(files()).toEqual(['etcd-2026-01-31T23-59-59.123.log.gz', 'etcd.log']);
  expect(gunzipSync(readFileSync(join(dir, 'etcd-2026-01-31T23-59-59.123.log.gz'))).toString()).toBe(LINE);
});

test('backup names can use local time, which the age check also assumes', async () => {
  const shift = new Date(nowMs).getTimezoneOffset() * 60_000;
  const file = open({ sizeBytesMax: 40, localTime: true, ageMsMax: DAY_MS });
  file.write(LINE);
  file.write(LINE);
  await file.tidied();
  const stamp = new Date(nowMs - shift).toISOString().slice(0, -1).replaceAll(':', '-');
  expect(files()).toEqual([`etcd-${stamp}.log`, 'etcd.log']);
});

test('a log file that was moved away is created again', () => {
  const file = open({ sizeBytesMax: 40 });
  file.write(LINE);
  renameSync(join(dir, 'etcd.log'), join(dir, 'moved'));
  file.write(LINE);
  expect(files()).toEqual(['etcd.log', 'moved']);
});

test('logging continues in the old file if rotation fails, and rotation is retried later', () => {
  const file = open({ sizeBytesMax: 40 }, 'logs/etcd.log');
  file.write(LINE);
  renameSync(join(dir, 'logs'), join(dir, 'elsewhere'));
  file.write(LINE);
  expect(text('elsewhere/etcd.log')).toBe(LINE + LINE);
  renameSync(join(dir, 'elsewhere'), join(dir, 'logs'));
  file.write(LINE);
  expect(readdirSync(join(dir, 'logs')).sort()).toEqual(['etcd-2026-01-31T23-59-59.123.log', 'etcd.log']);
  expect(text('logs/etcd.log')).toBe(LINE);
});

test('missing parent directories are created', () => {
  const file = open({}, 'a/b/etcd.log');
  file.write(LINE);
  expect(text('a/b/etcd.log')).toBe(LINE);
});

test('a logger with rotation loses no line across files', () => {
  const path = join(dir, 'server.log');
  const logger = createLogger({ outputs: [path], rotation: { ...OPTIONS, sizeBytesMax: 2000 } });
  for (let i = 0; i < 100; i++) logger.info(`line ${i}`, { padding: 'x'.repeat(100) });
  const messages = files()
    .flatMap((name) => text(name).trimEnd().split('\n'))
    .map((line) => (JSON.parse(line) as { msg: string }).msg);
  expect(files().length).toBeGreaterThan(5);
  expect(messages.sort()).toEqual(Array.from({ length: 100 }, (_, i) => `line ${i}`).sort());
});
