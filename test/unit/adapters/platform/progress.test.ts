import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { startProgress } from '#adapters/platform/progress.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function terminal(isTTY: boolean): { stream: NodeJS.WriteStream; written: () => string } {
  const stream = Object.assign(new PassThrough(), { isTTY, columns: 80, cursorTo: () => true, clearLine: () => true });
  let text = '';
  stream.on('data', (chunk: Buffer) => (text += chunk.toString()));
  return { stream: stream as unknown as NodeJS.WriteStream, written: () => text };
}

test('shows a progress bar on a terminal after a short delay', async () => {
  const { stream, written } = terminal(true);
  const progress = await startProgress('Restoring', stream);
  progress.update(0.1);
  await vi.advanceTimersByTimeAsync(10);
  expect(written()).toBe('');
  await vi.advanceTimersByTimeAsync(600);
  progress.update(0.5);
  await vi.advanceTimersByTimeAsync(200);
  progress.update(0.75);
  progress.stop();
  expect(written()).toContain('Restoring');
  expect(written()).toMatch(/\d+%/);
});

test('prints nothing if the output is not a terminal', async () => {
  const { stream, written } = terminal(false);
  const progress = await startProgress('Restoring', stream);
  await vi.advanceTimersByTimeAsync(600);
  progress.update(0.5);
  progress.stop();
  expect(written()).toBe('');
});
