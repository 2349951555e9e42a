/** Which addresses a listen URL binds. As in etcd, 0.0.0.0 means every address, and localhost means IPv4 loopback. */
import { execFileSync } from 'node:child_process';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { afterEach, describe, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { lacks, need } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import type { ServerProcess } from '../../support/server-process.ts';

let running: ServerProcess | undefined;
afterEach(async () => running?.stop());

function responds(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('close', () => {}).setTimeout(5000, () => resolve(false));
    socket.unref();
  });
}

const IPV6 = need('IPv6 on loopback', () =>
  Object.values(networkInterfaces())
    .flat()
    .some((one) => one?.address === '::1'),
);

describe.skipIf(lacks(IPV6))('a listen URL with 0.0.0.0', () => {
  test('accepts both IPv4 and IPv6 connections, for clients, peers and metrics', async () => {
    const [clients, peers, metrics] = [await freePort(), await freePort(), await freePort()];
    running = await startQuorate({
      flags: [
        `--listen-client-urls=http://127.0.0.1:${await freePort()},http://0.0.0.0:${clients}`,
        `--listen-peer-urls=http://0.0.0.0:${peers}`,
        `--listen-metrics-urls=http://0.0.0.0:${metrics}`,
      ],
    });
    for (const port of [clients, peers, metrics]) {
      expect([port, await responds('127.0.0.1', port), await responds('::1', port)]).toEqual([port, true, true]);
    }
  });

  test('can share its port with a URL for a specific IPv6 address', async () => {
    const port = await freePort();
    running = await startQuorate({
      flags: [`--listen-client-urls=http://0.0.0.0:${port},http://[::1]:${port}`],
    });
    expect([await responds('127.0.0.1', port), await responds('::1', port)]).toEqual([true, true]);
  });
});

test("/livez on the separate metrics port responds while idle connections exhaust the client port's connection limit", async () => {
  const { kind, file, args } = quorateCommand();
  const metrics = await freePort();
  running = await startQuorate(
    { flags: [`--listen-metrics-urls=http://127.0.0.1:${metrics}`] },
    { kind, file: 'sh', args: ['-c', 'ulimit -n 640; exec "$0" "$@"', file, ...args] },
  );
  const { port } = new URL(running.clientUrl);
  const silent = Array.from({ length: 300 }, () =>
    connect({ host: '127.0.0.1', port: Number(port) }).on('error', () => {}),
  );
  try {
    await expect
      .poll(() => silent.filter(({ destroyed, connecting }) => destroyed || connecting).length)
      .toBeGreaterThan(150);
    for (let i = 0; i < 5; i++) {
      expect((await fetch(`http://127.0.0.1:${metrics}/livez`)).status).toBe(200);
    }
  } finally {
    for (const socket of silent) socket.destroy();
  }
});

test('a first argument of `etcd`, its path or `quorate` is ignored, so that --version after it works', () => {
  const { file, args } = quorateCommand();
  for (const program of ['etcd', '/usr/local/bin/etcd', 'quorate']) {
    expect(execFileSync(file, [...args, program, '--version']).toString()).toContain('etcd Version');
  }
});
