/** CA files that contain no root certificate, as issued by Vault or a corporate CA. quorate must behave like etcd. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { x509 } from '#adapters/platform/tls/x509.ts';
import { type Authority, CertificateFolder, type CertificateOptions, type Issued } from '../../support/certificates.ts';
import { describeSecureServers, type SecureServer } from '../../support/secure-server.ts';

/** An unknown critical extension. */
const UNKNOWN = new x509.Extension('1.2.3.4', true, Buffer.from('0500', 'hex'));
/** A name constraint that limits a CA to hosts in the domain `good`. */
const ONLY_GOOD = new x509.Extension('2.5.29.30', true, Buffer.from('300aa00830068204676f6f64', 'hex'));
/**
 * Certificates that OpenSSL refuses but Go, and so etcd, accepts. quorate verifies these itself, so it must detect
 * every other defect in them.
 */
const QUIRKS = {
  'with the same subject as its CA': { isSelfIssued: true },
  'with key usage encipherment only': { isForEncipherment: true },
  'with extended key usage "any"': { usages: ['any'] },
} as const satisfies Record<string, CertificateOptions>;
type Quirk = keyof typeof QUIRKS;

const folder = new CertificateFolder();
const certificates: Record<string, Issued> = {};
let root: Authority;
let issuing: Authority;
let server: Issued;
let crlFile: string;
const revokedSerials: string[] = [];
/** A CA file with several certificates, none of them self-signed. */
let mixedFile: string;

beforeAll(async () => {
  root = await folder.authority('root');
  issuing = await root.authority('issuing');
  await renewServer();
  await issueFromCa(issuing);
  await issueFromUntrustedCas();
  await issueFromRestrictedCas();
  crlFile = await issuing.revoke(revokedSerials);
});
afterAll(() => folder.remove());

/** Clients that trust only the root also need the intermediate CA. */
async function renewServer(): Promise<void> {
  const issued = await issuing.issue('server');
  server = { ...issued, certFile: folder.write('server-chain.pem', issued.cert + '\n' + issuing.cert) };
}

/** Appends the CA chain that the client sends with its certificate. */
function withChain(issued: Issued, ...authorities: readonly Authority[]): Issued {
  return { ...issued, cert: [issued, ...authorities].map(({ cert }) => cert).join('\n') };
}

function client(authority: Authority, name: string, options: CertificateOptions = {}): Promise<Issued> {
  return authority.issue(name, { hosts: [], ...options });
}

async function issueFromCa(authority: Authority): Promise<void> {
  const good = await client(authority, 'good');
  certificates['valid'] = good;
  certificates['valid, sent with its CA'] = withChain(good, authority);
  certificates['valid, sent with the full chain'] = withChain(good, authority, root);
  certificates['signed with SHA-1'] = await client(authority, 'weak', { hash: 'SHA-1' });
  certificates['expired'] = await client(authority, 'expired', { days: -1 });
  certificates['for server use only'] = await client(authority, 'misused', { usages: ['server'] });
  const gone = await client(authority, 'gone');
  certificates['revoked'] = gone;
  const below = await authority.authority('below');
  const deep = await client(below, 'deep');
  certificates['from a sub-CA sent in the chain'] = withChain(deep, below);
  certificates['from a sub-CA missing from the chain'] = deep;
  const revoked = await authority.authority('revoked');
  certificates['from a revoked sub-CA sent in the chain'] = withChain(await client(revoked, 'of-revoked'), revoked);
  revokedSerials.push(gone.serial, revoked.serial);
  const late = await authority.authority('late', { days: -1 });
  certificates['from an expired sub-CA sent in the chain'] = withChain(await client(late, 'of-late'), late);
}

async function issueFromUntrustedCas(): Promise<void> {
  certificates['from the untrusted root CA'] = withChain(await client(root, 'of-root'), root);
  const sibling = await root.authority('sibling');
  certificates['from a sibling CA under the same root'] = withChain(await client(sibling, 'of-sibling'), sibling, root);
  const elsewhere = new CertificateFolder();
  const forgedRoot = await elsewhere.authority('root');
  const forged = await forgedRoot.authority('issuing');
  certificates['from a forged CA with the same name'] = await client(forged, 'forged');
  certificates['from a forged CA with the same name sent in the chain'] = withChain(
    await client(forged, 'forged'),
    forged,
    forgedRoot,
  );
  elsewhere.remove();
}

async function issueFromRestrictedCas(): Promise<void> {
  const [late, forServers, forClients, shallow, limited, old] = await Promise.all([
    root.authority('expired', { days: -1 }),
    root.authority('for-servers', { usages: ['server'] }),
    root.authority('for-clients', { usages: ['client'] }),
    root.authority('shallow', { pathLength: 0 }),
    root.authority('limited', { extensions: [ONLY_GOOD] }),
    root.authority('old', { hash: 'SHA-1' }),
  ]);
  certificates['from an expired CA'] = await client(late, 'of-expired');
  certificates['from a CA for server use only'] = await client(forServers, 'of-for-servers');
  certificates['from a CA for client use only'] = await client(forClients, 'of-for-clients');
  certificates['from a CA with path length 0'] = await client(shallow, 'of-shallow');
  const below = await shallow.authority('below-shallow');
  certificates['from a sub-CA of a CA with path length 0'] = withChain(await client(below, 'of-below-shallow'), below);
  await issueWithQuirk({ late, forServers, limited, old });
  const listed = await client(root, 'listed');
  const expired = await client(root, 'listed-expired', { days: -1 });
  certificates['listed in the CA file itself'] = listed;
  certificates['expired and listed in the CA file itself'] = expired;
  const all = [late, forServers, forClients, shallow, limited, old, listed, expired, issuing];
  mixedFile = folder.write('mixed-ca.pem', all.map(({ cert }) => cert).join('\n'));
}

async function issueWithQuirk(
  authorities: Readonly<Record<'late' | 'forServers' | 'limited' | 'old', Authority>>,
): Promise<void> {
  const { late, forServers, limited, old } = authorities;
  const below = await issuing.authority('below-issuing');
  for (const quirk of Object.keys(QUIRKS) as Quirk[]) {
    const issue = (by: Authority, more: CertificateOptions = {}): Promise<Issued> =>
      client(by, 'doubtful', { ...QUIRKS[quirk], ...more });
    certificates[quirk] = await issue(issuing);
    certificates[`${quirk}, expired`] = await issue(issuing, { days: -1 });
    certificates[`${quirk}, for server use only`] = await issue(issuing, { usages: ['server'] });
    certificates[`${quirk}, with an unknown extension`] = await issue(issuing, { extensions: [UNKNOWN] });
    certificates[`${quirk}, signed with SHA-1`] = await issue(issuing, { hash: 'SHA-1' });
    certificates[`${quirk}, from an expired CA`] = await issue(late);
    certificates[`${quirk}, from a CA for server use only`] = await issue(forServers);
    certificates[`${quirk}, from a CA for other hosts`] = await issue(limited, { hosts: ['bad', '127.0.0.1'] });
    certificates[`${quirk}, from a CA that was signed with SHA-1`] = await issue(old);
    certificates[`${quirk}, from the untrusted root CA`] = await issue(root);
    certificates[`${quirk}, from a sub-CA sent in the chain`] = withChain(await issue(below), below);
    const gone = await issue(issuing);
    certificates[`${quirk}, revoked`] = gone;
    revokedSerials.push(gone.serial);
  }
}

function flags(caFile: string): string[] {
  return [
    `--cert-file=${server.certFile}`,
    `--key-file=${server.keyFile}`,
    `--trusted-ca-file=${caFile}`,
    `--client-crl-file=${crlFile}`,
    `--peer-cert-file=${server.certFile}`,
    `--peer-key-file=${server.keyFile}`,
    `--peer-trusted-ca-file=${caFile}`,
    `--peer-crl-file=${crlFile}`,
  ];
}

async function expectBothPorts(rig: SecureServer, which: string, isAccepted: boolean): Promise<void> {
  const own = certificates[which];
  expect(own === undefined).toBe(which === 'none');
  expect(await rig.isServed(`${rig.process.clientUrl}/health`, own)).toBe(isAccepted);
  expect(await rig.isServed(`${rig.peerUrl}/members`, own)).toBe(isAccepted);
}

describeSecureServers(
  'with an intermediate CA as the trusted CA',
  () => root,
  () => flags(issuing.caFile),
  (rig) => {
    const CERTIFICATES: [string, boolean][] = [
      ['valid', true],
      ['valid, sent with its CA', true],
      ['valid, sent with the full chain', true],
      ['from a sub-CA sent in the chain', true],
      ['from a sub-CA missing from the chain', false],
      ['from an expired sub-CA sent in the chain', false],
      ['from a revoked sub-CA sent in the chain', false],
      ['none', false],
      ['signed with SHA-1', false],
      ['expired', false],
      ['for server use only', false],
      ['revoked', false],
      ['from the untrusted root CA', false],
      ['from a sibling CA under the same root', false],
      ['from a forged CA with the same name', false],
      ['from a forged CA with the same name sent in the chain', false],
    ];
    describe.each(['with its initial certificate', 'after its certificate was renewed'])('server %s', (when) => {
      beforeAll(async () => {
        if (when !== 'with its initial certificate') await renewServer();
      });
      test.each(CERTIFICATES)('client certificate: %s; accepted: %s', (which, isAccepted) =>
        expectBothPorts(rig(), which, isAccepted),
      );

      test('gRPC accepts a valid client certificate, and rejects one from a sibling CA', async () => {
        expect(await rig().range(certificates['valid'])).toBe(true);
        expect(await rig().range(certificates['from a sibling CA under the same root'])).toBe(false);
      });
    });
  },
);

describeSecureServers(
  'with several trusted CAs, none of them a root',
  () => root,
  () => flags(mixedFile),
  (rig) => {
    test.each([
      ['valid', true],
      ['from an expired CA', false],
      ['from a CA for server use only', false],
      ['from a CA for client use only', true],
      ['from a CA with path length 0', true],
      ['from a sub-CA of a CA with path length 0', false],
      ['listed in the CA file itself', true],
      ['expired and listed in the CA file itself', false],
      ['from the untrusted root CA', false],
    ])('client certificate: %s; accepted: %s', (which, isAccepted) => expectBothPorts(rig(), which, isAccepted));

    describe.each(Object.keys(QUIRKS))('a client certificate %s', (quirk) => {
      test('is accepted', () => expectBothPorts(rig(), quirk, true));
      test('is accepted if its trusted CA was signed with SHA-1', () =>
        expectBothPorts(rig(), `${quirk}, from a CA that was signed with SHA-1`, true));
      test('is accepted if it is from a sub-CA sent in the chain', () =>
        expectBothPorts(rig(), `${quirk}, from a sub-CA sent in the chain`, true));
      test.each([
        'expired',
        'for server use only',
        'with an unknown extension',
        'signed with SHA-1',
        'from an expired CA',
        'from a CA for server use only',
        'from a CA for other hosts',
        'from the untrusted root CA',
        'revoked',
      ])('is rejected if it is also: %s', (flaw) => expectBothPorts(rig(), `${quirk}, ${flaw}`, false));
    });
  },
);
