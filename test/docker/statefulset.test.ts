/**
 * Runs the pods of deploy/kubernetes/statefulset.yaml as containers, with the same command lines, user, restrictions
 * and host names.
 */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { docker, image, ENGINE } from './support/engine.ts';
import { podArguments, RESTRICTIONS } from './support/pods.ts';
import { lacks } from '../support/needs.ts';

const PODS = ['quorate-0', 'quorate-1', 'quorate-2'];

describe.skipIf(lacks(ENGINE))('the pods of the StatefulSet', { timeout: 120_000 }, () => {
  const network = `statefulset-${randomUUID()}`;
  const containerOf = (pod: string): string => `${network}-${pod}`;

  beforeAll(async () => {
    const tag = await image();
    await docker('network', 'create', network);
    const start = (pod: string): Promise<string> => {
      const names = ['--name', containerOf(pod), '--network-alias', `${pod}.quorate-peers.default.svc`];
      return docker(
        'run',
        '--detach',
        ...names,
        '--network',
        network,
        ...RESTRICTIONS,
        tag,
        ...podArguments('statefulset.yaml', pod),
      );
    };
    await Promise.all(PODS.map(start));
  }, 600_000);

  afterAll(async () => {
    await docker('rm', '--force', '--volumes', ...PODS.map(containerOf));
    await docker('network', 'rm', network);
  });

  test('pass their probes and form one cluster', async () => {
    for (const pod of PODS) {
      for (const path of ['livez', 'readyz']) {
        const probe = ['exec', containerOf(pod), 'quorate', 'health', '--url', `http://127.0.0.1:2381/${path}`];
        await expect.poll(() => docker(...probe), { timeout: 60_000, interval: 500 }).toBe('ok');
      }
    }
    const list = `fetch('http://quorate-2.quorate-peers.default.svc:2379/v3/cluster/member/list', { method: 'POST', body: '{}' })
      .then((response) => response.json()).then(({ members }) => console.log(members.map(({ name }) => name).sort().join()))`;
    expect(await docker('exec', containerOf(PODS[0] ?? ''), 'node', '--eval', list)).toBe(PODS.join());
  });
});
