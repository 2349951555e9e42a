/** Incomplete TLS handshakes: session resumption, a silent client, and rejection by either side. */
import { spawnSync } from 'node:child_process';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { sendBadCertificate } from '#adapters/platform/tls/refusal-alert.ts';
import { type Authority, CertificateFolder, type Issued } from '../../support/certificates.ts';
import { lacks, program } from '../../support/needs.ts';
import { describeSecureServers } from '../../support/secure-server.ts';

const SECOND = 1 / 86_400;
const folder = new CertificateFolder();
let authority: Authority;
let server: Issued;

beforeAll(async () => {
  authority = await folder.authority('ours');
  server = await authority.issue('server', { hosts: ['127.0.0.1'] });
});
afterAll(() => folder.remove());

interface Visit {
  readonly isServed: boolean;
  readonly session: Buffer | undefined;
}

/** Requests /health. */
function visit(url: string, own: Issued, session?: Buffer): Promise<Visit> {
  return new Promise((resolve) => {
    let latest: Buffer | undefined;
    let isServed = false;
    const { port } = new URL(url);
    const socket = connectTls({
      host: '127.0.0.1',
      port: Number(port),
      ca: authority.cert,
      cert: own.cert,
      key: own.key,
      session,
    });
    socket.on('session', (ticket: Buffer) => (latest = ticket));
    socket.on('secureConnect', () => socket.write('GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'));
    socket.on('data', (chunk: Buffer) => (isServed ||= chunk.toString().startsWith('HTTP/1.1 200')));
    socket.on('error', () => {});
    socket.on('close', () => resolve({ isServed, session: latest }));
  });
}

/** The alert with which the server ends the connection, as OpenSSL names it. */
function alertFor(url: string, own: Issued): Promise<string> {
  return new Promise((resolve) => {
    const { port } = new URL(url);
    const pair = { ca: authority.cert, cert: own.cert, key: own.key };
    const socket = connectTls({ host: '127.0.0.1', port: Number(port), ...pair });
    socket.on('error', (error) => resolve('reason' in error ? String(error.reason) : error.message)).resume();
    socket.on('close', () => resolve('closed without an alert'));
  });
}

describeSecureServers(
  'TLS handshakes',
  () => authority,
  () => [
    `--cert-file=${server.certFile}`,
    `--key-file=${server.keyFile}`,
    `--trusted-ca-file=${authority.caFile}`,
    '--client-cert-auth',
    `--peer-cert-file=${server.certFile}`,
    `--peer-key-file=${server.keyFile}`,
    `--peer-trusted-ca-file=${authority.caFile}`,
  ],
  (rig) => {
    test.concurrent('a rejected client receives a TLS alert that states the reason', async () => {
      const stranger = await (await folder.authority('strangers')).issue('stranger', { hosts: [] });
      const expired = await authority.issue('expired', { hosts: [], days: -1 });
      const misused = await authority.issue('misused', { hosts: [], usages: ['server'] });
      for (const url of [rig().process.clientUrl, rig().peerUrl]) {
        expect(await alertFor(url, stranger)).toBe('tlsv1 alert unknown ca');
        expect(await alertFor(url, expired)).toMatch(/alert certificate expired$/);
        expect(await alertFor(url, misused)).toMatch(/alert bad certificate$/);
      }
    });

    test.concurrent('a session cannot be resumed after its client certificate has expired', async () => {
      const brief = await authority.issue('brief', { hosts: [], days: 6 * SECOND });
      const expired = sleep(6500);
      const first = await visit(rig().process.clientUrl, brief);
      expect(first.isServed).toBe(true);
      expect((await visit(rig().process.clientUrl, brief, first.session)).isServed).toBe(true);
      await expired;
      expect((await visit(rig().process.clientUrl, brief, first.session)).isServed).toBe(false);
    });

    test.concurrent('the peer port closes a connection that sends nothing for 5 seconds', async () => {
      const { hostname: host, port } = new URL(rig().peerUrl);
      const startMs = performance.now();
      const socket = connect({ host, port: Number(port) });
      socket.on('error', () => {}).resume();
      await new Promise((resolve) => socket.on('close', resolve));
      const heldMs = performance.now() - startMs;
      expect(heldMs).toBeGreaterThan(4500);
      // The client port's timeout is 10 s.
      expect(heldMs).toBeLessThan(10_000);
    });

    test('a bad_certificate alert from a peer is logged', async () => {
      const { hostname: host, port } = new URL(rig().peerUrl);
      await sendBadCertificate({ host, port: Number(port) });
      await expect
        .poll(() => rig().rejected('peer').join('\n'))
        .toMatch(/"error":"remote error: tls: bad certificate"/);
    });

    test.skipIf(lacks(program('openssl')))(
      'the server logs the alert of a client that rejects its certificate',
      async () => {
        const connected = rig().peerUrl.replace('https://', '');
        const stranger = await folder.authority('stranger');
        const options = ['-connect', connected, '-CAfile', stranger.caFile, '-verify_return_error', '-tls1_2'];
        spawnSync('openssl', ['s_client', ...options], { input: '' });
        await expect
          .poll(() => rig().rejected('peer').join('\n'))
          .toMatch(/"error":"remote error: tls: unknown certificate authority"/);
      },
    );
  },
);
