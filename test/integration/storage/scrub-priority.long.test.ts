import { readdirSync } from 'node:fs';
import { getPriority } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { lacks, LINUX, need } from '../../support/needs.ts';
import { Target } from '../../support/target.ts';

test('a scrub lowers the priority of its own thread only', async ({ skip }) => {
  skip(
    lacks(
      LINUX,
      need('a priority that can be lowered', () => getPriority() < 19),
    ),
  );
  const target = await Target.start('quorate', { flags: ['--scrub-rate=1'] });
  onTestFinished(() => target.stop());
  for (let i = 0; i < 10; i++) await target.client.put({ key: `key${i}`, value: Buffer.alloc(1_000_000, i) });
  const { pid } = target.server;
  const lowered = (): string[] =>
    readdirSync(`/proc/${pid}/task`).filter((id) => getPriority(Number(id)) > getPriority());
  expect(lowered()).toEqual([]);
  target.server.signal('SIGUSR2');
  await expect.poll(lowered, { timeout: 20_000 }).toHaveLength(1);
  expect(lowered()).not.toContain(String(pid));
});
