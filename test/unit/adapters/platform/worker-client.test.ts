/** The protocol that all worker threads share. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { NoSpaceError } from '#core/mvcc/backend.ts';
import { WorkerClient } from '#adapters/platform/worker-client.ts';
import { decodeError, encodeError } from '#adapters/platform/worker-protocol.ts';
import { isDiskFull } from '#adapters/storage/disk-full.ts';
import type { SampleApi } from './sample-worker.ts';

function start(rejectsEarly = false): WorkerClient<SampleApi> {
  const client = new WorkerClient<SampleApi>(new URL('sample-worker.ts', import.meta.url), {
    name: 'sample',
    rejectsEarly,
  });
  onTestFinished(() => client.terminate());
  return client;
}

test('matches input and results to concurrent calls, and survives a result that cannot be sent', async () => {
  const client = start();
  const [first, second] = [client.call('echo'), client.call('echo')];
  await expect(client.call('return a function').result).rejects.toThrow('could not be cloned');
  second.send('b');
  first.send('a');
  expect(await Promise.all([first.result, second.result])).toEqual(['a', 'b']);
  expect(client.pendingCalls).toBe(0);
});

test("carries an error's name, fields and cause", async () => {
  await expect(start().callOnce('read')).rejects.toMatchObject({
    name: 'DamagedDataError',
    fault: 'unreadable',
    cause: { code: 'ENOENT', syscall: 'open', path: join(import.meta.dirname, 'missing') },
  });
});

test('a disk-full error is still recognised after encoding for another thread, even in a cycle of causes', () => {
  const error = new Error('cannot commit');
  error.cause = new NoSpaceError('full', { cause: error });
  expect(isDiskFull(decodeError(encodeError(error)))).toBe(true);
});

test.each([
  { rejectsEarly: false, expected: ['cleaned up'] },
  { rejectsEarly: true, expected: [] },
])(
  'an aborted call waits for the thread unless rejectsEarly is set ($rejectsEarly)',
  async ({ rejectsEarly, expected }) => {
    const abort = new AbortController();
    const reports: string[] = [];
    const { result } = start(rejectsEarly).call('wait', {
      signal: abort.signal,
      onProgress: (text) => reports.push(text),
    });
    abort.abort(new Error('stopping'));
    await expect(result).rejects.toThrow('stopping');
    expect(reports).toEqual(expected);
  },
);

test.each([
  ['exit', 'the sample thread has ended'],
  ['crash', 'uncaught'],
] as const)('rejects pending and later calls on %s', async (request, message) => {
  const client = start();
  const calls = [client.call('echo'), client.call(request)];
  await Promise.all(calls.map(({ result }) => expect(result).rejects.toThrow(message)));
  await expect(client.call('echo').result).rejects.toThrow(message);
});
