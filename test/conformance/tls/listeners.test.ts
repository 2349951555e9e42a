/** Which certificates the client and peer ports accept. quorate must behave like etcd. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Authority, CertificateFolder, type Issued } from '../../support/certificates.ts';
import { RawClient } from '../../support/raw-client.ts';
import { describeSecureServers } from '../../support/secure-server.ts';

const folder = new CertificateFolder();
const certificates: Record<string, Issued> = {};
let authority: Authority;
let server: Issued;
let crlFile: string;

beforeAll(async () => {
  authority = await folder.authority('ours');
  const others = await folder.authority('others');
  server = await authority.issue('server', { hosts: ['127.0.0.1'] });
  certificates['valid'] = await authority.issue('good', { hosts: [] });
  certificates['issued for 127.0.0.1'] = await authority.issue('here', { hosts: ['127.0.0.1'] });
  certificates['issued for localhost'] = await authority.issue('local', { hosts: ['localhost'] });
  certificates['issued for 10.0.0.1'] = await authority.issue('there', { hosts: ['10.0.0.1'] });
  certificates['issued for 10.0.0.1 and localhost'] = await authority.issue('both', {
    hosts: ['10.0.0.1', 'localhost'],
  });
  certificates['issued for nowhere.invalid'] = await authority.issue('nowhere', { hosts: ['nowhere.invalid'] });
  certificates['issued for a.example'] = await authority.issue('a', { hosts: ['a.example', '127.0.0.1'] });
  certificates['from an untrusted CA'] = await others.issue('stranger', { hosts: [] });
  certificates['expired'] = await authority.issue('expired', { hosts: [], days: -1 });
  certificates['for server use only'] = await authority.issue('misused', { hosts: [], usages: ['server'] });
  certificates['with the same subject as its CA'] = await authority.issue('alike', { hosts: [], isSelfIssued: true });
  certificates['revoked'] = await authority.issue('revoked', { hosts: [] });
  crlFile = await authority.revoke([certificates['revoked'].serial, '5000']);
});
afterAll(() => folder.remove());

const PAIR = (): string[] => [
  `--cert-file=${server.certFile}`,
  `--key-file=${server.keyFile}`,
  `--peer-cert-file=${server.certFile}`,
  `--peer-key-file=${server.keyFile}`,
];

describeSecureServers(
  'with trusted CAs and revocation lists',
  () => authority,
  () => [
    ...PAIR(),
    `--trusted-ca-file=${authority.caFile}`,
    `--client-crl-file=${crlFile}`,
    `--peer-trusted-ca-file=${authority.caFile}`,
    `--peer-crl-file=${crlFile}`,
  ],
  (rig) => {
    const CLIENTS: [string, boolean][] = [
      ['valid', true],
      ['issued for 10.0.0.1', true],
      ['issued for nowhere.invalid', true],
      ['with the same subject as its CA', true],
      ['none', false],
      ['from an untrusted CA', false],
      ['expired', false],
      ['for server use only', false],
      ['revoked', false],
    ];
    test.each(CLIENTS)('client port, certificate: %s; accepted: %s', async (which, isAccepted) => {
      const own = certificates[which];
      expect(own === undefined).toBe(which === 'none');
      expect(await rig().isServed(`${rig().process.clientUrl}/health`, own)).toBe(isAccepted);
      expect(await rig().isServed(`${rig().process.clientUrl}/version`, own)).toBe(isAccepted);
    });

    test('gRPC accepts a valid client certificate, and rejects a missing or revoked one', async () => {
      expect(await rig().range(certificates['valid'])).toBe(true);
      expect(await rig().range(undefined)).toBe(false);
      expect(await rig().range(certificates['revoked'])).toBe(false);
    });

    const PEERS: [string, boolean][] = [
      ['valid', true],
      ['issued for 127.0.0.1', true],
      ['issued for localhost', true],
      ['issued for 10.0.0.1', false],
      ['issued for 10.0.0.1 and localhost', true],
      ['issued for nowhere.invalid', false],
      ['with the same subject as its CA', true],
      ['none', false],
      ['from an untrusted CA', false],
      ['expired', false],
      ['for server use only', false],
      ['revoked', false],
    ];
    test.each(PEERS)('peer port, certificate: %s; accepted: %s', async (which, isAccepted) => {
      const own = certificates[which];
      expect(await rig().isServed(`${rig().peerUrl}/members`, own)).toBe(isAccepted);
      expect(await rig().isServed(`${rig().peerUrl}/version`, own)).toBe(isAccepted);
    });

    test('a revoked client certificate and a peer certificate for another host are logged with the reason and the remote address', async () => {
      await rig().isServed(`${rig().process.clientUrl}/health`, certificates['revoked']);
      await rig().isServed(`${rig().peerUrl}/members`, certificates['issued for nowhere.invalid']);
      await expect.poll(() => rig().rejected('client').at(-1)).toMatch(/serial .* revoked/);
      await expect.poll(() => rig().rejected('peer').at(-1)).toMatch(/does not match any of DNSNames/);
      for (const side of ['client', 'peer'] as const) {
        expect(rig().rejected(side).at(-1)).toMatch(/"remote-addr":"127\.0\.0\.1:\d+"/);
      }
    });

    test('TLS 1.3 defaults to AES-128 or ChaCha20 rather than the slower AES-256', async () => {
      const { cipher } = await rig().get(`${rig().process.clientUrl}/health`, certificates['valid']);
      expect(cipher).toMatch(/^TLS_(?:AES_128_GCM|CHACHA20_POLY1305)_SHA256$/);
    });

    test('a client without TLS is not served', async () => {
      const plain = new RawClient(rig().process.endpoint);
      await expect(plain.range({ key: 'x' }, { timeoutMs: 5_000 })).rejects.toThrow();
      plain.close();
    });
  },
);

describeSecureServers(
  'with allowed certificate names and a single TLS 1.2 cipher suite',
  () => authority,
  () => [
    ...PAIR(),
    `--trusted-ca-file=${authority.caFile}`,
    '--client-cert-allowed-hostname=a.example',
    `--peer-trusted-ca-file=${authority.caFile}`,
    '--peer-client-cert-auth',
    '--peer-cert-allowed-cn=here',
    '--tls-max-version=TLS1.2',
    // etcd's HTTP/2 requires this suite.
    '--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256',
  ],
  (rig) => {
    test.each([
      ['issued for a.example', true],
      ['issued for 127.0.0.1', false],
      ['valid', false],
    ])('client port, certificate: %s; accepted: %s', async (which, isAccepted) => {
      expect(await rig().isServed(`${rig().process.clientUrl}/health`, certificates[which])).toBe(isAccepted);
      expect(await rig().range(certificates[which])).toBe(isAccepted);
    });

    test.each([
      ['issued for 127.0.0.1', true],
      ['issued for a.example', false],
    ])('peer port, certificate: %s; accepted: %s', async (which, isAccepted) => {
      expect(await rig().isServed(`${rig().peerUrl}/members`, certificates[which])).toBe(isAccepted);
    });

    test('only the configured cipher suite is negotiated', async () => {
      const own = certificates['issued for a.example'];
      const url = `${rig().process.clientUrl}/health`;
      expect((await rig().get(url, own)).cipher).toBe('TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256');
      await expect(rig().get(url, own, { ciphers: 'ECDHE-ECDSA-AES256-GCM-SHA384' })).rejects.toThrow();
      await expect(rig().get(url, own, { minVersion: 'TLSv1.3' })).rejects.toThrow();
    });
  },
);

describeSecureServers(
  'with --auto-tls and --peer-auto-tls',
  () => authority,
  () => ['--auto-tls', '--peer-auto-tls'],
  (rig) => {
    test('the client and peer ports serve clients that skip verification of the self-signed certificate', async () => {
      const url = `${rig().process.clientUrl}/health`;
      await expect(rig().get(url, undefined)).rejects.toThrow(/self-signed/);
      expect(await rig().get(url, undefined, { rejectUnauthorized: false })).toMatchObject({ status: 200 });
      const peer = await rig().get(`${rig().peerUrl}/members`, undefined, { rejectUnauthorized: false });
      expect(peer).toMatchObject({ status: 200 });
    });
  },
);
