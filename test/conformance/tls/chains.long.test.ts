/** quorate accepts the generated chains that etcd accepts, and no others. SEED selects other combinations. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createSecureContext, createServer, DEFAULT_CIPHERS, type TLSSocket } from 'node:tls';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { channelCredentials } from '#adapters/discovery/channel-credentials.ts';
import { pemCertificates } from '#adapters/x509/pem.ts';
import { TrustStore } from '#adapters/x509/trust-store.ts';
import { verifyServer } from '#adapters/x509/verify-socket.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { startEtcd } from '../../support/real-etcd.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import { secureGet } from '../../support/secure-http.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { type Chain, generateChains } from './chain-generator.ts';
import { campaignSeed, IS_FULL_LENGTH } from '../../support/test-length.ts';

const CHAINS = generateChains(campaignSeed('certificate chains', 1), IS_FULL_LENGTH ? 600 : 50);
/** Builds of etcd differ in these defaults. */
const GODEBUG = 'rsa1024min=1,x509negativeserial=1';
const ciphers = `${DEFAULT_CIPHERS}:@SECLEVEL=0`;
const host = '127.0.0.1';
const folder = new CertificateFolder();

afterAll(() => folder.remove());

/** Whether a request, which is written before the handshake, gets a response. */
function isServed(socket: TLSSocket): Promise<boolean> {
  socket.write('GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n');
  return new Promise<boolean>((resolve) => {
    socket
      .on('data', () => resolve(true))
      .on('close', () => resolve(false))
      .on('error', () => {});
  }).finally(() => socket.destroy());
}

function isServedOverTls12(port: number, files: Omit<Chain, 'title'>): Promise<boolean> {
  return isServed(connect({ host, port, ...files, ciphers, maxVersion: 'TLSv1.2' }));
}

/** Whether a dialer sends its request to a server that presents the chain. */
async function isDialled({ ca, cert, key }: Chain): Promise<boolean> {
  let hasRequest = false;
  const server = createServer({ cert, key, ciphers, ca: [] }, (socket) => {
    socket
      .on('error', () => {})
      .on('data', () => {
        hasRequest = true;
        socket.end('ok');
      });
  });
  await once(server.listen(0, host), 'listening');
  const socket = connect({ host, port: (server.address() as AddressInfo).port, ca: [ca], ciphers });
  verifyServer(socket, new TrustStore(pemCertificates(Buffer.from(ca))));
  await isServed(socket);
  await once(server.close(), 'close');
  return hasRequest;
}

test.skipIf(lacks(ETCD))('listeners and dialers accept the same chains as etcd', { timeout: 600_000 }, async () => {
  const authority = await folder.authority('servers-ca');
  const own = await authority.issue('server');
  const caFile = folder.write('all.pem', [authority.cert, ...CHAINS.map(({ ca }) => ca)].join('\n'));
  const flags = [
    `--cert-file=${own.certFile}`,
    `--key-file=${own.keyFile}`,
    `--trusted-ca-file=${caFile}`,
    '--client-cert-auth',
  ];
  const ports: number[] = [];
  for (const start of [startEtcd, startQuorate]) {
    const server = await start({ flags, isSecure: true, env: { GODEBUG } });
    onTestFinished(() => server.stop());
    ports.push(server.clientPort);
  }
  const differences: string[] = [];
  let accepted = 0;
  for (const chain of CHAINS) {
    const { cert, key, title } = chain;
    const secureContext = createSecureContext({ cert, key, ciphers, ca: authority.cert });
    const [first, listener] = await Promise.all(ports.map((port) => isServed(connect({ host, port, secureContext }))));
    // In TLS 1.3, OpenSSL withholds a certificate whose signature algorithm etcd does not list, even a trusted one.
    const etcd = listener && !first ? await isServedOverTls12(ports[0]!, { cert, key, ca: authority.cert }) : first;
    const dialer = await isDialled(chain);
    if (listener !== etcd || dialer !== etcd)
      differences.push(`${title}: ${JSON.stringify({ etcd, listener, dialer })}`);
    if (etcd) accepted++;
  }
  expect(differences).toEqual([]);
  expect(Math.min(accepted, CHAINS.length - accepted)).toBeGreaterThan(CHAINS.length / 4);
});

test('peers, commands and the dashboard accept a CA that follows another of the same name', async () => {
  const chain = CHAINS.find(({ title }) => title.endsWith('2: a namesake with another key'))!;
  const [ca, cert, key] = (['ca', 'cert', 'key'] as const).map((name) => folder.write(name, chain[name]));
  const flags = ['', 'peer-'].flatMap((side) => [
    `--${side}cert-file=${cert}`,
    `--${side}key-file=${key}`,
    `--${side}trusted-ca-file=${ca}`,
    `--${side}client-cert-auth`,
  ]);
  const credentials = channelCredentials({
    roots: Buffer.from(chain.ca),
    cert: Buffer.from(chain.cert),
    key: Buffer.from(chain.key),
    skipVerify: false,
  });
  const cluster = await TestCluster.start(['quorate', 'quorate'], [...flags, '--enable-ui'], {
    peerScheme: 'https',
    credentials,
  });
  onTestFinished(() => cluster.stop());
  const { clientUrl } = (await cluster.leader()).server;
  const { out } = await runQuorate(
    'doctor',
    `--endpoints=${clientUrl}`,
    `--cacert=${ca}`,
    `--cert=${cert}`,
    `--key=${key}`,
  );
  // This finding needs the metrics.
  expect(out).toContain('the history has not been compacted yet');
  const { body } = await secureGet(`${clientUrl}/ui/api/cluster`, { ...chain, rejectUnauthorized: false });
  expect(body.match(/"appliedIndex"/g)).toHaveLength(2);
});
