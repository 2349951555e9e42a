/**
 * Runs the pod of deploy/kubernetes/without-volume.yaml as a container that repeatedly loses its data. A directory
 * replaces the S3 bucket.
 */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { docker, image, ENGINE } from './support/engine.ts';
import { podArguments, RESTRICTIONS } from './support/pods.ts';
import { lacks } from '../support/needs.ts';

const ROUNDS = 3;

describe.skipIf(lacks(ENGINE))('a pod without a volume', { timeout: 180_000 }, () => {
  const container = `without-volume-${randomUUID()}`;
  const backup = `${container}-backup`;
  let tag = '';

  beforeAll(async () => {
    tag = await image();
    const makeOwn = "fs.mkdirSync('/backup/quorate'); fs.chownSync('/backup/quorate', 65532, 65532)";
    await docker('run', '--rm', '--user=0', `--volume=${backup}:/backup`, '--entrypoint=node', tag, '--eval', makeOwn);
  }, 600_000);

  afterAll(async () => {
    await docker('rm', '--force', '--volumes', container);
    await docker('volume', 'rm', backup);
  });

  /** What a script in the container prints. */
  const inside = (script: string): Promise<string> => docker('exec', container, 'node', '--eval', script);
  const ask = (method: string, request: object): Promise<string> =>
    inside(`fetch('http://127.0.0.1:2379/v3/kv/${method}', { method: 'POST', body: '${JSON.stringify(request)}' })
      .then((response) => response.text()).then(console.log)`);
  const inBase64 = (text: string): string => Buffer.from(text).toString('base64');

  test('restores its data from the backup each time its container is deleted', async () => {
    const args = podArguments('without-volume.yaml', 'quorate-small-0').map((arg) =>
      arg.replace(/s3:.*/, 'file:///backup/quorate'),
    );
    expect(args.filter((arg) => arg.endsWith('=file:///backup/quorate'))).toHaveLength(2);
    for (let round = 1; round <= ROUNDS; round++) {
      await docker('run', '--detach', '--name', container, `--volume=${backup}:/backup`, ...RESTRICTIONS, tag, ...args);
      const probe = ['exec', container, 'quorate', 'health', '--url', 'http://127.0.0.1:2381/readyz'];
      await expect.poll(() => docker(...probe), { timeout: 60_000, interval: 500 }).toBe('ok');
      const found = JSON.parse(await ask('range', { key: inBase64('k'), range_end: inBase64('l') })) as {
        kvs?: { key: string }[];
      };
      const keys = (found.kvs ?? []).map(({ key }) => Buffer.from(key, 'base64').toString());
      expect(keys).toEqual(Array.from({ length: round - 1 }, (_, i) => `k${i + 1}`));
      await ask('put', { key: inBase64(`k${round}`), value: inBase64('x') });
      const state = `fetch('http://127.0.0.1:2381/metrics').then((response) => response.text())
        .then((text) => console.log(text.match(/^quorate_backup_(is_writer|behind_seconds) .*$/gm).sort().join()))`;
      const isWritten = 'quorate_backup_behind_seconds 0,quorate_backup_is_writer 1';
      await expect.poll(() => inside(state), { timeout: 30_000, interval: 200 }).toBe(isWritten);
      // Kills the container, and deletes its anonymous volume.
      await docker('rm', '--force', '--volumes', container);
    }
  });
});
