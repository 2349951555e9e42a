import { mkdirSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { localLineage } from '#member/wiring/local-lineage.ts';
import { config } from '../../adapters/config/run.ts';

test('a member whose marker backup-history is unreadable may replace only related histories', () => {
  using dir = mkdtempDisposableSync(join(tmpdir(), 'quorate-lineage-'));
  const settings = config([`--data-dir=${dir.path}`, '--backup-to=file:///backup']);
  const lineage = localLineage(settings, settings.backup!, undefined);
  expect(lineage.load()).toBeUndefined();
  mkdirSync(join(dir.path, 'member/backup-history/entry'), { recursive: true });
  expect(lineage.load()).toEqual({ began: 'existing', formerIds: [] });
});
