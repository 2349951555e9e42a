/** What probes and Prometheus are told by a member that waits for the others: the first one to start after a power cut. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { etcdBinDir, etcdToolPath, NO_ETCD } from '../../support/real-etcd.ts';
import { type Command, ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

const commands: Command[] = [quorateCommand()];
if (etcdBinDir() === undefined) console.info(`skipped: probes of etcd: ${NO_ETCD}`);
else commands.push({ kind: 'etcd', file: etcdToolPath('etcd'), args: [] });

describe.each(commands)('one of three members, alone [$kind]', { timeout: 60_000 }, (command) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'probes-'));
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
    // It never serves clients: this ends with the process.
    starting = server.restart().catch(() => {});
    await until('the process answers', async () => (await status('/livez')) === 200);
  });

  afterAll(async () => {
    await server.stop();
    await starting;
    rmSync(dataDir, { recursive: true });
  });

  async function status(path: string): Promise<number> {
    const answer = await http(`${metricsUrl}${path}`).catch(() => undefined);
    return answer?.status ?? 0;
  }

  test('is alive', async () => {
    expect(await http(`${metricsUrl}/livez`)).toMatchObject({ status: 200, body: expect.stringContaining('ok') });
    const answer = await http(`${metricsUrl}/health?exclude=NOSPACE&serializable=true`);
    expect(answer).toMatchObject({ status: 200, body: '{"health":"true","reason":""}' });
  });

  test('is not ready', async () => {
    const answer = await http(`${metricsUrl}/health`);
    expect(answer.status).toBe(503);
    expect(answer.body).toContain('RAFT NO LEADER');
    expect(await status('/readyz/linearizable_read')).toBe(503);
  });

  test('has metrics, which say that there is no leader', async () => {
    const { status: code, body } = await http(`${metricsUrl}/metrics`);
    expect(code).toBe(200);
    expect(body).toMatch(/^etcd_server_has_leader 0$/m);
  });

  test('keeps clients waiting', async () => {
    const answer = http(`${clientUrl}/health`).catch(() => 'closed');
    const patience = new Promise((resolve) => setTimeout(resolve, 1000, 'nothing'));
    expect(await Promise.race([answer, patience])).toBe('nothing');
  });
});
