/** Certificates and CA files that Node's own functions misread, or take too long for. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { connect } from 'node:tls';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { TlsEndpoint } from '#adapters/platform/tls/tls-endpoint.ts';
import { pemCertificates } from '#adapters/x509/pem.ts';
import { TrustStore, type Usage } from '#adapters/x509/trust-store.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { HttpClient } from '#tools/cli/client/http.ts';
import { connectionSettings } from '#tools/cli/client/options.ts';
import {
  der,
  type Draft,
  extension,
  hex,
  issue,
  newKeys,
  oid,
  pem,
  publicKeyInfo,
  rsaKeyWith,
  sequence,
  TRUE,
} from '../../../conformance/tls/chain-builder.ts';
import { CertificateFolder } from '../../../support/certificates.ts';
import { mutualTls } from '../../../support/tls-settings.ts';

const host = '127.0.0.1';
const folder = new CertificateFolder();

afterAll(() => folder.remove());

function authority(name: string): Draft {
  return { name, keys: newKeys(), extensions: { basic: extension('551d13', sequence(TRUE), true) } };
}

function leafOf(issuer: Draft, address = '7f000001'): Draft {
  const extensions = { names: extension('551d11', sequence(der(0x87, hex(address)))) };
  return { name: 'leaf', keys: newKeys(), issuer, extensions };
}

/** Adds an extension whose text is another certificate. */
function quoting(draft: Draft, quoted: Draft): Draft {
  return { ...draft, extensions: { ...draft.extensions, text: extension('2a0304', der(0x16, `\n${issue(quoted)}`)) } };
}

function whyUntrusted(caFile: string, leaf: Draft, usage: Usage = 'client'): string | undefined {
  return new TrustStore(pemCertificates(Buffer.from(caFile))).whyUntrusted([new X509Certificate(issue(leaf))], usage);
}

async function serve(leaf: Draft, ...intermediates: Draft[]): Promise<number> {
  const key = leaf.keys.privateKey.export({ type: 'pkcs8', format: 'pem' });
  const server = createServer({ cert: [leaf, ...intermediates].map(issue).join(''), key });
  onTestFinished(() => void server.close());
  await once(server.listen(0, host), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Resolves to the error's message, or to undefined if a member accepts the server. */
async function dial(port: number, caFile: string): Promise<string | undefined> {
  const own = await (await folder.authority('own-ca')).issue('own');
  const settings = mutualTls(own, folder.write('dial.pem', caFile));
  const endpoint = new TlsEndpoint({ settings, side: 'peer', logger: silentLogger, lookup: () => {} });
  const socket = connect({ host, port, ...endpoint.dialOptions(host) });
  onTestFinished(() => void socket.destroy());
  endpoint.verifyServer(socket);
  return once(socket, 'secureConnect').then(
    () => undefined,
    (error: Error) => error.message,
  );
}

/** The chain that doctor examines. */
async function shownChain(port: number, caFile: string): Promise<readonly X509Certificate[]> {
  const settings = { ...connectionSettings({}, {}), cacert: folder.write('shown.pem', caFile) };
  const client = new HttpClient({ endpoint: host, target: `dns:${host}:${port}`, isTls: true }, settings);
  onTestFinished(() => client.close());
  return client.certificates();
}

test('a huge RSA exponent is refused unread, because Node takes seconds to convert it', () => {
  const ca = authority('ca');
  const leaf = { ...leafOf(ca), publicKey: rsaKeyWith(Buffer.alloc(60_000, 0x7f)) };
  expect(whyUntrusted(issue(ca), leaf)).toBe('malformed certificate: an invalid RSA key');
});

test('an unused certificate with an unknown kind of key is ignored', () => {
  const ca = authority('ca');
  const unused = { ...authority('unused'), publicKey: publicKeyInfo([oid('2a0304')], hex('0102')) };
  const presented = [leafOf(ca), unused].map((draft) => new X509Certificate(issue(draft)));
  expect(new TrustStore([issue(ca)]).whyUntrusted(presented, 'client')).toBeUndefined();
});

test("the host check reads the server's certificate, and not one that it quotes", async () => {
  const ca = authority('ca');
  const port = await serve(quoting(leafOf(ca, '0a000001'), leafOf(authority('other'))));
  expect(await dial(port, issue(ca))).toBe('x509: certificate is valid for 10.0.0.1, not 127.0.0.1');
});

test('a CA that a trusted certificate quotes is not trusted', () => {
  const [ca, quoted] = [authority('ca'), authority('ca')];
  const caFile = issue(quoting(ca, quoted));
  expect(whyUntrusted(caFile, leafOf(quoted))).toBe('certificate signed by unknown authority');
  expect(whyUntrusted(caFile, leafOf(ca))).toBeUndefined();
});

test('a CA that is commented out is not trusted', () => {
  const [old, current] = [authority('old'), authority('current')];
  const caFile = `${issue(old).replaceAll(/^(?=.)/gm, '# ')}# The current CA\n${issue(current)}`;
  expect(whyUntrusted(caFile, leafOf(old))).toBe('certificate signed by unknown authority');
  expect(whyUntrusted(caFile, leafOf(current))).toBeUndefined();
});

test.each([
  ['only an alias', der(0x0c, 'alias'), ['client', 'server']],
  ['trusted for servers', sequence(oid('2b06010505070301')), ['server']],
  ['rejected for servers', der(0xa0, oid('2b06010505070301')), ['client']],
  ['rejected for any usage', der(0xa0, oid('551d2500')), []],
])("OpenSSL's trust settings of a CA apply: %s", (_, setting, expected) => {
  const ca = authority('ca');
  const caFile = pem(Buffer.concat([new X509Certificate(issue(ca)).raw, sequence(setting)]), 'TRUSTED CERTIFICATE');
  const usages = ['client', 'server'] as const;
  expect(usages.filter((usage) => whyUntrusted(caFile, leafOf(ca), usage) === undefined)).toEqual(expected);
});

test('a dial ends although two trusted CAs have signed each other', async () => {
  const [a, b] = [authority('a'), authority('b')];
  const caFile = issue({ ...a, issuer: b }) + issue({ ...b, issuer: a });
  const port = await serve(leafOf(a));
  expect(await dial(port, caFile)).toBeUndefined();
  expect((await shownChain(port, caFile)).map(({ subject }) => subject)).toEqual(['CN=leaf', 'CN=a', 'CN=b']);
});

test('doctor sees the CA that has signed, and its prolonged copy', async () => {
  const root = authority('root');
  const intermediate = { ...authority('intermediate'), issuer: root };
  const trusted: Draft[] = [authority('root'), { ...root, days: [-2, 1], serial: 2 }, { ...root, serial: 3 }];
  const chain = await shownChain(await serve(leafOf(intermediate), intermediate), trusted.map(issue).join(''));
  expect(chain.map(({ subject, serialNumber }) => `${subject} ${serialNumber}`)).toEqual([
    'CN=leaf 01',
    'CN=intermediate 01',
    'CN=root 03',
  ]);
});
