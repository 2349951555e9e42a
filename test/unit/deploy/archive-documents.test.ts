import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ARCHIVE_DOCUMENTS, REPO } from '../../../scripts/release/program-files.ts';

test('the release archive holds the document that the systemd unit refers to', () => {
  const unit = readFileSync(join(REPO, 'deploy/systemd/quorate.service'), 'utf8');
  expect(ARCHIVE_DOCUMENTS).toContain(/^Documentation=file:\/opt\/quorate\/(.+)$/m.exec(unit)?.[1]);
  expect(ARCHIVE_DOCUMENTS.filter((path) => !existsSync(join(REPO, path)))).toEqual([]);
});
