/**
 * What probes and Prometheus see on a member that waits for its peers, such as the first to start after a power cut.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdCommand } from '../../support/real-etcd.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { targetKinds } from '../../support/target.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const commands = targetKinds().map((kind) => (kind === 'etcd' ? etcdCommand() : quorateCommand()));

describe.each(commands)('the only running member of three [$kind]', (command) => {
  const dataDir = tempDir('probes-', afterAll);
  let server: ServerProcess;
  let starting: Promise<void>;
  let metricsUrl = '';
  let clientUrl = '';

  beforeAll(async () => {
    const ports = await Promise.all([1, 2, 3, 4, 5].map(freePort));
    const [client, metrics, ...peers] = ports.map((port) => `http://127.0.0.1:${port}`);
    [clientUrl, metricsUrl] = [client ?? '', metrics ?? ''];
    server = ServerProcess.prepare(command, {
      dataDir,
      name: 'a',
      readyTimeoutMs: 60_000,
      flags: [
        `--listen-client-urls=${clientUrl}`,
        `--advertise-client-urls=${clientUrl}`,
        `--listen-metrics-urls=${metricsUrl}`,
        `--listen-peer-urls=${peers[0]}`,
        `--initial-advertise-peer-urls=${peers[0]}`,
        `--initial-cluster=a=${peers[0]},b=${peers[1]},c=${peers[2]}`,
      ],
    });
    // The member never becomes ready, so this promise settles when the process ends.
    starting = server.restart().catch(() => {});
    await until('the process responds', async () => (await status('/livez')) === 200);
  });

  afterAll(async () => {
    await server.stop();
    await starting;
  });

  async function status(path: string): Promise<number> {
    const response = await http(`${metricsUrl}${path}`).catch(() => undefined);
    return response?.status ?? 0;
  }

  test('returns 200 for /livez and serializable /health on the metrics port', async () => {
    expect(await http(`${metricsUrl}/livez`)).toMatchObject({ status: 200, body: expect.stringContaining('ok') });
    const response = await http(`${metricsUrl}/health?exclude=NOSPACE&serializable=true`);
    expect(response).toMatchObject({ status: 200, body: '{"health":"true","reason":""}' });
  });

  test('returns 503 for /health and /readyz/linearizable_read on the metrics port', async () => {
    const response = await http(`${metricsUrl}/health`);
    expect(response.status).toBe(503);
    expect(response.body).toContain('RAFT NO LEADER');
    expect(await status('/readyz/linearizable_read')).toBe(503);
  });

  test('exports metrics that report no leader', async () => {
    const { status: code, body } = await http(`${metricsUrl}/metrics`);
    expect(code).toBe(200);
    expect(body).toMatch(/^etcd_server_has_leader 0$/m);
  });

  test('accepts connections on the client port but does not respond yet', async () => {
    const response = http(`${clientUrl}/health`).catch(() => 'closed');
    const timeout = new Promise((resolve) => setTimeout(resolve, 1000, 'nothing'));
    expect(await Promise.race([response, timeout])).toBe('nothing');
  });
});
