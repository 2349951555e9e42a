/** Files of authorities that hold no root, as those of Vault or of a company's own authority do: the same on quorate and on a real etcd. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { x509 } from '#adapters/platform/tls/x509.ts';
import { type Authority, CertificateFolder, type CertificateOptions, type Issued } from '../../support/certificates.ts';
import { describeSecureServers, type SecureServer } from '../../support/secure-server.ts';

/** Nobody knows it, and it must not be ignored. */
const UNKNOWN = new x509.Extension('1.2.3.4', true, Buffer.from('0500', 'hex'));
/** An authority with this one vouches for hosts in the domain `good` alone. */
const ONLY_GOOD = new x509.Extension('2.5.29.30', true, Buffer.from('300aa00830068204676f6f64', 'hex'));
/** What OpenSSL refuses and Go, and so etcd, takes: quorate looks at these itself, and must find all else that is wrong with them. */
const DOUBTS = {
  'named like its authority': { isSelfIssued: true },
  'whose key may encipher and not sign': { isForEncipherment: true },
  'for any use': { usages: ['any'] },
} as const satisfies Record<string, CertificateOptions>;
type Doubt = keyof typeof DOUBTS;

const folder = new CertificateFolder();
const shown: Record<string, Issued> = {};
let root: Authority;
let issuing: Authority;
let server: Issued;
let crlFile: string;
const revokedSerials: string[] = [];
/** Several certificates, none of which signed itself. */
let mixedFile: string;

beforeAll(async () => {
  root = await folder.authority('root');
  issuing = await root.authority('issuing');
  await renewServer();
  await issueBelow(issuing);
  await issueElsewhere();
  await issueByOddAuthorities();
  crlFile = await issuing.revoke(revokedSerials);
});
afterAll(() => folder.remove());

/** Clients that know the root alone need the authority in between, too. */
async function renewServer(): Promise<void> {
  const issued = await issuing.issue('server');
  server = { ...issued, certFile: folder.write('server-chain.pem', issued.cert + '\n' + issuing.cert) };
}

/** As a client shows it that sends its authorities along. */
function withChain(issued: Issued, ...authorities: readonly Authority[]): Issued {
  return { ...issued, cert: [issued, ...authorities].map(({ cert }) => cert).join('\n') };
}

function client(authority: Authority, name: string, options: CertificateOptions = {}): Promise<Issued> {
  return authority.issue(name, { hosts: [], ...options });
}

async function issueBelow(authority: Authority): Promise<void> {
  const good = await client(authority, 'good');
  shown['a good one'] = good;
  shown['a good one with its authority'] = withChain(good, authority);
  shown['a good one with all authorities up to the root'] = withChain(good, authority, root);
  shown['one signed with SHA-1'] = await client(authority, 'weak', { hash: 'SHA-1' });
  shown['an expired one'] = await client(authority, 'expired', { days: -1 });
  shown['one for servers alone'] = await client(authority, 'misused', { usages: ['server'] });
  const gone = await client(authority, 'gone');
  shown['a revoked one'] = gone;
  const below = await authority.authority('below');
  const deep = await client(below, 'deep');
  shown['one of an authority below, which comes along'] = withChain(deep, below);
  shown['one of an authority below, alone'] = deep;
  const revoked = await authority.authority('revoked');
  shown['one of a revoked authority below, which comes along'] = withChain(
    await client(revoked, 'of-revoked'),
    revoked,
  );
  revokedSerials.push(gone.serial, revoked.serial);
  const late = await authority.authority('late', { days: -1 });
  shown['one of an expired authority below, which comes along'] = withChain(await client(late, 'of-late'), late);
}

async function issueElsewhere(): Promise<void> {
  shown['one of the root'] = withChain(await client(root, 'of-root'), root);
  const sibling = await root.authority('sibling');
  shown['one of another authority of the root'] = withChain(await client(sibling, 'of-sibling'), sibling, root);
  const elsewhere = new CertificateFolder();
  const forgedRoot = await elsewhere.authority('root');
  const forged = await forgedRoot.authority('issuing');
  shown['one of an authority with the same name'] = await client(forged, 'forged');
  shown['one of an authority with the same name, which comes along'] = withChain(
    await client(forged, 'forged'),
    forged,
    forgedRoot,
  );
  elsewhere.remove();
}

async function issueByOddAuthorities(): Promise<void> {
  const [late, forServers, forClients, shallow, limited, old] = await Promise.all([
    root.authority('expired', { days: -1 }),
    root.authority('for-servers', { usages: ['server'] }),
    root.authority('for-clients', { usages: ['client'] }),
    root.authority('shallow', { pathLength: 0 }),
    root.authority('limited', { extensions: [ONLY_GOOD] }),
    root.authority('old', { hash: 'SHA-1' }),
  ]);
  shown['one of an expired authority'] = await client(late, 'of-expired');
  shown['one of an authority for servers alone'] = await client(forServers, 'of-for-servers');
  shown['one of an authority for clients alone'] = await client(forClients, 'of-for-clients');
  shown['one of an authority that allows none below'] = await client(shallow, 'of-shallow');
  const below = await shallow.authority('below-shallow');
  shown['one of an authority below that one'] = withChain(await client(below, 'of-below-shallow'), below);
  await issueDoubtful({ late, forServers, limited, old });
  const listed = await client(root, 'listed');
  const expired = await client(root, 'listed-expired', { days: -1 });
  shown['one that is in the file itself'] = listed;
  shown['an expired one that is in the file itself'] = expired;
  const all = [late, forServers, forClients, shallow, limited, old, listed, expired, issuing];
  mixedFile = folder.write('mixed-ca.pem', all.map(({ cert }) => cert).join('\n'));
}

async function issueDoubtful(
  authorities: Readonly<Record<'late' | 'forServers' | 'limited' | 'old', Authority>>,
): Promise<void> {
  const { late, forServers, limited, old } = authorities;
  const below = await issuing.authority('below-issuing');
  for (const doubt of Object.keys(DOUBTS) as Doubt[]) {
    const issue = (by: Authority, more: CertificateOptions = {}): Promise<Issued> =>
      client(by, 'doubtful', { ...DOUBTS[doubt], ...more });
    shown[`one ${doubt}`] = await issue(issuing);
    shown[`one ${doubt}, expired`] = await issue(issuing, { days: -1 });
    shown[`one ${doubt}, for servers alone`] = await issue(issuing, { usages: ['server'] });
    shown[`one ${doubt}, with an unknown extension`] = await issue(issuing, { extensions: [UNKNOWN] });
    shown[`one ${doubt}, signed with SHA-1`] = await issue(issuing, { hash: 'SHA-1' });
    shown[`one ${doubt}, of an expired authority`] = await issue(late);
    shown[`one ${doubt}, of an authority for servers alone`] = await issue(forServers);
    shown[`one ${doubt}, of an authority for other hosts`] = await issue(limited, { hosts: ['bad', '127.0.0.1'] });
    shown[`one ${doubt}, of an authority that was signed with SHA-1`] = await issue(old);
    shown[`one ${doubt}, of the root`] = await issue(root);
    shown[`one ${doubt}, of an authority that comes along`] = withChain(await issue(below), below);
    const gone = await issue(issuing);
    shown[`one ${doubt}, revoked`] = gone;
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

async function expectBothPorts(rig: SecureServer, which: string, isLetIn: boolean): Promise<void> {
  const own = shown[which];
  expect(own === undefined).toBe(which === 'none');
  expect(await rig.isServed(`${rig.process.clientUrl}/health`, own)).toBe(isLetIn);
  expect(await rig.isServed(`${rig.peerUrl}/members`, own)).toBe(isLetIn);
}

describeSecureServers(
  'with an authority that another one signed',
  () => root,
  () => flags(issuing.caFile),
  (rig) => {
    const CERTIFICATES: [string, boolean][] = [
      ['a good one', true],
      ['a good one with its authority', true],
      ['a good one with all authorities up to the root', true],
      ['one of an authority below, which comes along', true],
      ['one of an authority below, alone', false],
      ['one of an expired authority below, which comes along', false],
      ['one of a revoked authority below, which comes along', false],
      ['none', false],
      ['one signed with SHA-1', false],
      ['an expired one', false],
      ['one for servers alone', false],
      ['a revoked one', false],
      ['one of the root', false],
      ['one of another authority of the root', false],
      ['one of an authority with the same name', false],
      ['one of an authority with the same name, which comes along', false],
    ];
    describe.each(['as it started', 'after its certificate was renewed'])('%s', (when) => {
      beforeAll(async () => {
        if (when !== 'as it started') await renewServer();
      });
      test.each(CERTIFICATES)('%s', (which, isLetIn) => expectBothPorts(rig(), which, isLetIn));

      test('gRPC is let in and kept out alike', async () => {
        expect(await rig().range(shown['a good one'])).toBe(true);
        expect(await rig().range(shown['one of another authority of the root'])).toBe(false);
      });
    });
  },
);

describeSecureServers(
  'with several authorities, none of them a root',
  () => root,
  () => flags(mixedFile),
  (rig) => {
    test.each([
      ['a good one', true],
      ['one of an expired authority', false],
      ['one of an authority for servers alone', false],
      ['one of an authority for clients alone', true],
      ['one of an authority that allows none below', true],
      ['one of an authority below that one', false],
      ['one that is in the file itself', true],
      ['an expired one that is in the file itself', false],
      ['one of the root', false],
    ])('%s', (which, isLetIn) => expectBothPorts(rig(), which, isLetIn));

    describe.each(Object.keys(DOUBTS))('one %s', (doubt) => {
      test('is let in', () => expectBothPorts(rig(), `one ${doubt}`, true));
      test('of an authority that was signed with SHA-1 is let in', () =>
        expectBothPorts(rig(), `one ${doubt}, of an authority that was signed with SHA-1`, true));
      test('of an authority that comes along: etcd lets it in, quorate does not', () =>
        expectBothPorts(rig(), `one ${doubt}, of an authority that comes along`, rig().process.kind === 'etcd'));
      test.each([
        'expired',
        'for servers alone',
        'with an unknown extension',
        'signed with SHA-1',
        'of an expired authority',
        'of an authority for servers alone',
        'of an authority for other hosts',
        'of the root',
        'revoked',
      ])('%s', (flaw) => expectBothPorts(rig(), `one ${doubt}, ${flaw}`, false));
    });
  },
);
