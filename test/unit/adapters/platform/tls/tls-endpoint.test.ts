/** Which TLS connections are accepted or rejected, and what is logged. */
import { once } from 'node:events';
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import net, { type AddressInfo, type Socket } from 'node:net';
import tls, { type ConnectionOptions } from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { TlsEndpoint, type TlsListenerOptions } from '#adapters/platform/tls/tls-endpoint.ts';
import { newCaName } from '#adapters/x509/peer-usage.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { TlsSettings } from '#core/ports/tls-settings.ts';
import { type Authority, CertificateFolder, type Issued } from '../../../../support/certificates.ts';
import { mutualTls, named } from '../../../../support/tls-settings.ts';

const folder = new CertificateFolder();
const open = new Set<{ close(): void }>();
let ca: Authority;
let otherCa: Authority;
let server: Issued;
let client: Issued;

beforeAll(async () => {
  [ca, otherCa] = await Promise.all([folder.authority('ours'), folder.authority('others')]);
  [server, client] = await Promise.all([ca.issue('server'), ca.issue('client', { hosts: [] })]);
});
afterEach(() => {
  for (const listening of open) listening.close();
  open.clear();
});
afterAll(() => folder.remove());

interface Running {
  readonly endpoint: TlsEndpoint;
  readonly port: number;
  readonly logged: { message: string; fields: Record<string, unknown> | undefined }[];
}

/** Names resolve to 127.0.0.1 if they begin with `local`. */
async function listen(
  changes: Partial<TlsSettings> = {},
  options: Partial<TlsListenerOptions> = {},
  own: Issued = server,
): Promise<Running> {
  const logged: Running['logged'] = [];
  const note = (message: string, fields?: Record<string, unknown>): void => void logged.push({ message, fields });
  const logger: Logger = { debug: note, info: note, warn: note, error: note };
  const endpoint = new TlsEndpoint({
    settings: mutualTls(own, ca.caFile, changes),
    side: 'client',
    logger,
    lookup: (name, _options, callback) => {
      if (name.startsWith('local')) callback(null, [{ address: '127.0.0.1', family: 4 }]);
      else callback(new Error(`no such host: ${name}`), []);
    },
  });
  const listening = endpoint.createServer({
    onSecure: (socket) => {
      open.add({ close: () => socket.destroy() });
      socket.on('error', () => {});
      socket.write('welcome');
    },
    ...options,
  });
  open.add(listening);
  await new Promise<void>((resolve) => listening.listen(0, '127.0.0.1', resolve));
  return { endpoint, logged, port: (listening.address() as AddressInfo).port };
}

/** Resolves when the socket closes, for any reason. */
function closed(socket: Socket): Promise<void> {
  socket.on('error', () => {});
  return new Promise((resolve) => socket.once('close', () => resolve()));
}

interface ConnectResult {
  readonly isAccepted: boolean;
  readonly serial: string | undefined;
  readonly protocol: string | null;
  readonly session: Buffer | undefined;
  /** The server resumed the client's session. */
  readonly isReused: boolean;
}

/** Connects, and returns whether the server accepted the connection. */
async function tryConnect(
  port: number,
  presented: Issued | undefined,
  options: ConnectionOptions = {},
): Promise<ConnectResult> {
  const pair = presented === undefined ? {} : { cert: presented.cert, key: presented.key };
  const socket = tls.connect({ port, host: '127.0.0.1', ca: ca.cert, ...pair, ...options });
  let session: Buffer | undefined;
  let serial: string | undefined;
  let protocol: string | null = null;
  let isAccepted = false;
  let isReused = false;
  socket.on('session', (ticket: Buffer) => (session = ticket));
  socket.on('secureConnect', () => {
    serial = socket.getPeerX509Certificate()?.serialNumber.toLowerCase();
    protocol = socket.getProtocol();
    isReused = socket.isSessionReused();
  });
  socket.on('data', () => {
    isAccepted = true;
    socket.destroy();
  });
  await closed(socket);
  return { isAccepted, serial, protocol, session, isReused };
}

/** The errors in the lines about rejected connections. */
function rejections({ logged }: Running): unknown[] {
  return logged
    .filter(({ message }) => message === 'rejected connection on client endpoint')
    .map(({ fields }) => fields?.['error']);
}

async function expectRejected(running: Running, presented: Issued | undefined, error: string | RegExp): Promise<void> {
  expect((await tryConnect(running.port, presented)).isAccepted).toBe(false);
  await expect.poll(() => rejections(running)).toEqual([expect.stringMatching(error)]);
}

describe('with mutual TLS', () => {
  test.each(['TLSv1.2', 'TLSv1.3'] as const)(
    'accepts a client with a valid certificate over %s',
    async (maxVersion) => {
      const running = await listen();
      expect(await tryConnect(running.port, client, { maxVersion })).toMatchObject({
        isAccepted: true,
        protocol: maxVersion,
      });
      expect(rejections(running)).toEqual([]);
    },
  );

  test('rejects a client without a certificate', async () => {
    await expectRejected(await listen(), undefined, "tls: client didn't provide a certificate");
  });

  test('rejects a certificate from another CA', async () => {
    const stranger = await otherCa.issue('stranger');
    await expectRejected(await listen(), stranger, 'x509: certificate signed by unknown authority');
  });

  test('rejects an expired certificate', async () => {
    const expired = await ca.issue('expired', { days: -1 });
    await expectRejected(await listen(), expired, 'x509: certificate has expired');
  });

  test('rejects a certificate that is only for server authentication', async () => {
    const misused = await ca.issue('misused', { usages: ['server'] });
    await expectRejected(await listen(), misused, 'x509: certificate specifies an incompatible key usage');
  });

  test('logs the address and the certificate of a rejected connection', async () => {
    const running = await listen({ allowedHostnames: ['nobody.example'] });
    const socket = tls.connect({
      port: running.port,
      host: '127.0.0.1',
      ca: ca.cert,
      cert: client.cert,
      key: client.key,
    });
    await once(socket, 'secureConnect');
    const port = socket.localPort;
    await closed(socket);
    await expect.poll(() => rejections(running)).toHaveLength(1);
    expect(running.logged.at(-1)?.fields).toMatchObject({
      'remote-addr': `127.0.0.1:${port}`,
      'server-name': '',
      subject: 'CN=client',
    });
    const stranger = await otherCa.issue('stranger');
    await tryConnect(running.port, stranger);
    await expect.poll(() => rejections(running)).toHaveLength(2);
    expect(running.logged.at(-1)?.fields?.['remote-addr']).toMatch(/^127\.0\.0\.1:\d+$/);
  });

  test('logs that a plain HTTP request was not TLS', async () => {
    const running = await listen();
    const plain = net.connect(running.port, '127.0.0.1', () => plain.write('GET / HTTP/1.1\r\n\r\n'));
    await closed(plain);
    await expect.poll(() => rejections(running)).toEqual(['tls: http request']);
  });

  test('a rejected client cannot get in by resuming its session', async () => {
    const running = await listen();
    const { session } = await tryConnect(running.port, undefined);
    expect((await tryConnect(running.port, undefined, { session })).isAccepted).toBe(false);
    const stranger = await otherCa.issue('stranger');
    const refused = await tryConnect(running.port, stranger);
    expect((await tryConnect(running.port, stranger, { session: refused.session })).isAccepted).toBe(false);
    expect((await tryConnect(running.port, undefined, { session: refused.session })).isAccepted).toBe(false);
  });

  test('a certificate with the same subject as its CA is accepted, unless it is forged, expired or only for servers', async () => {
    const running = await listen();
    const elsewhere = new CertificateFolder();
    const namesake = await elsewhere.authority('ours');
    const issue = (by: Authority, name: string, days?: number, usages?: ('server' | 'client')[]): Promise<Issued> =>
      by.issue(name, { isSelfIssued: true, hosts: [], ...(days && { days }), ...(usages && { usages }) });
    expect((await tryConnect(running.port, await issue(ca, 'alike'))).isAccepted).toBe(true);
    expect((await tryConnect(running.port, await issue(namesake, 'forged'))).isAccepted).toBe(false);
    expect((await tryConnect(running.port, await issue(ca, 'late', -1))).isAccepted).toBe(false);
    expect((await tryConnect(running.port, await issue(ca, 'misused', 1, ['server']))).isAccepted).toBe(false);
    expect(rejections(running)).toHaveLength(3);
    for (const reason of rejections(running)) expect(reason).toMatch(/^tls: failed to verify certificate: x509: /);
    elsewhere.remove();
  });

  test('an intermediate CA works as the trust anchor, before and after the files are reloaded', async () => {
    const issuing = await otherCa.authority('issuing');
    const renewed = await ca.issue('renewed');
    const running = await listen({ authorities: named('trusted-ca-file', issuing.caFile) }, {}, renewed);
    const [own, parents] = await Promise.all([issuing.issue('own'), otherCa.issue('of-its-authority')]);
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3', 'TLSv1.2'] as const) {
      expect((await tryConnect(running.port, own, { maxVersion })).isAccepted).toBe(true);
      expect((await tryConnect(running.port, parents, { maxVersion })).isAccepted).toBe(false);
      await ca.issue('renewed');
    }
    expect(rejections(running)).toEqual(
      Array(3).fill('tls: failed to verify certificate: x509: certificate signed by unknown authority'),
    );
  });

  test('a session from an earlier connection does not replace a client certificate', async () => {
    const running = await listen();
    const { session } = await tryConnect(running.port, client);
    expect((await tryConnect(running.port, client, { session })).isReused).toBe(false);
    expect((await tryConnect(running.port, undefined, { session })).isAccepted).toBe(false);
  });

  test('a client that offers an earlier session is checked against the current revocation list', async () => {
    const revoked = named('client-crl-file', await otherCa.revoke([]));
    const running = await listen({ revoked });
    const { session, isAccepted } = await tryConnect(running.port, client);
    expect(isAccepted).toBe(true);
    expect((await tryConnect(running.port, client, { session })).isAccepted).toBe(true);
    await otherCa.revoke([client.serial]);
    expect((await tryConnect(running.port, client, { session })).isAccepted).toBe(false);
    expect(rejections(running)).toEqual([`transport: certificate serial ${client.serial} revoked`]);
  });
});

describe('allowed names', () => {
  test.each([
    [['good'], true],
    [['other', 'good'], true],
    [['other'], false],
    [['goo'], false],
  ])('a client certificate is checked against the common names %j', async (allowedCommonNames, isAccepted) => {
    const good = await ca.issue('good');
    expect((await tryConnect((await listen({ allowedCommonNames })).port, good)).isAccepted).toBe(isAccepted);
  });

  test.each([
    [['a.example'], true],
    [['b.example', 'a.example'], true],
    [['x.wild.example'], true],
    [['x.y.wild.example'], false],
    [['b.example'], false],
    [['10.1.2.3'], true],
    [['10.1.2.4'], false],
    // A common name is no host name.
    [['named'], false],
  ])('a client certificate is checked against the host names %j', async (allowedHostnames, isAccepted) => {
    const own = await ca.issue('named', { hosts: ['a.example', '*.wild.example', '10.1.2.3'] });
    expect((await tryConnect((await listen({ allowedHostnames })).port, own)).isAccepted).toBe(isAccepted);
  });

  test("a name mismatch is logged in etcd's words", async () => {
    const running = await listen({ allowedCommonNames: ['other'] });
    await expectRejected(running, client, /^client certificate authentication failed$/);
  });
});

describe("the check of a peer's source address", () => {
  test.each([
    [[], true],
    [['127.0.0.1'], true],
    [['10.0.0.1'], false],
    [['10.0.0.1', '127.0.0.1'], true],
    [['local.example'], true],
    [['elsewhere.example', 'local.example'], true],
    [['elsewhere.example'], false],
    [['elsewhere.example', '127.0.0.1'], true],
    [['elsewhere.example', '10.0.0.1'], false],
  ])('compares 127.0.0.1 with a certificate for %j', async (hosts, isAccepted) => {
    const own = await ca.issue('placed', { hosts });
    const running = await listen({ checksAddress: true });
    expect((await tryConnect(running.port, own)).isAccepted).toBe(isAccepted);
    expect(rejections(running)).toHaveLength(isAccepted ? 0 : 1);
    // Without the check, it is accepted.
    expect((await tryConnect((await listen()).port, own)).isAccepted).toBe(true);
  });

  test("names the address and the certificate's hosts in a rejection", async () => {
    const running = await listen({ checksAddress: true });
    const own = await ca.issue('placed', { hosts: ['elsewhere.example'] });
    await expectRejected(
      running,
      own,
      /^tls: "127\.0\.0\.1" does not match any of DNSNames \["elsewhere\.example"\] \(lookup of "elsewhere\.example" failed: no such host/,
    );
    const byAddress = await listen({ checksAddress: true });
    const placed = await ca.issue('placed', { hosts: ['10.0.0.1'] });
    await expectRejected(byAddress, placed, /^x509: certificate is valid for 10\.0\.0\.1, not 127\.0\.0\.1$/);
  });
});

describe("the usage of a peer's certificate", () => {
  const KINDS = {
    member: {},
    // As `rotate-ca` issues one for its checks.
    'nameless member': { hosts: [] },
    'separate peer client': { usages: ['client'] },
    application: { hosts: [], usages: ['client'] },
  } as const;
  type Kind = keyof typeof KINDS;
  const OWN = 'quorate-ca-0123abcd';
  const CLIENTS: Kind[] = ['separate peer client', 'application'];

  test.each<[string, string, Kind, Partial<TlsSettings>, Kind[]]>([
    ['a CA of the commands', OWN, 'member', {}, CLIENTS],
    ['a new CA of the commands', newCaName(), 'member', {}, CLIENTS],
    ['another CA', 'etcd-ca', 'member', {}, []],
    ['another CA, if server is required', 'etcd-ca', 'member', { peerUsage: 'server' }, CLIENTS],
    ['a CA of the commands, if client suffices', OWN, 'member', { peerUsage: 'client' }, []],
    ['allowed names', OWN, 'member', { allowedCommonNames: Object.keys(KINDS) }, []],
    ['separate peer client certificates', OWN, 'separate peer client', {}, ['application']],
    ['separate peer client certificates without hosts', OWN, 'application', {}, []],
  ])('with %s', async (_, caName, dialsAs, changes, expected) => {
    const authority = await folder.authority(caName);
    const own = await authority.issue('own');
    const { dialing, authorities } = mutualTls(await authority.issue('dialing', KINDS[dialsAs]), authority.caFile);
    const running = await listen({ dialing, authorities, peerUsage: 'auto', ...changes }, {}, own);
    const rejected: string[] = [];
    for (const [kind, options] of Object.entries(KINDS)) {
      const presented = await authority.issue('presented', { ...options, commonName: kind });
      if (!(await tryConnect(running.port, presented, { ca: authority.cert })).isAccepted) rejected.push(kind);
    }
    expect(rejected).toEqual(expected);
    expect(rejections(running).filter((error) => !String(error).includes('--peer-cert-usage=client'))).toEqual([]);
  });
});

describe('revocation', () => {
  test('rejects serial numbers in the revocation list, and reloads the list when it changes', async () => {
    const revoked = named('client-crl-file', await ca.revoke(['5aaa']));
    const running = await listen({ revoked });
    expect((await tryConnect(running.port, client)).isAccepted).toBe(true);
    await ca.revoke(['5aaa', client.serial]);
    expect((await tryConnect(running.port, client)).isAccepted).toBe(false);
    await ca.revoke([]);
    expect((await tryConnect(running.port, client)).isAccepted).toBe(true);
    expect(rejections(running)).toEqual([`transport: certificate serial ${client.serial} revoked`]);
  });

  test('rejects all clients once the revocation list is unreadable', async () => {
    const path = await ca.revoke([]);
    const running = await listen({ revoked: named('client-crl-file', path) });
    writeFileSync(path, 'garbage');
    await expectRejected(running, client, `invalid value "${path}" for flag --client-crl-file: it holds no X509 CRL`);
    rmSync(path);
    expect((await tryConnect(running.port, client)).isAccepted).toBe(false);
    await ca.revoke([]);
    expect((await tryConnect(running.port, client)).isAccepted).toBe(true);
  });
});

describe('reloading TLS files', () => {
  test('a renewed certificate is used for the next connection', async () => {
    const first = await ca.issue('renewed');
    const running = await listen({}, {}, first);
    expect((await tryConnect(running.port, client)).serial).toBe(first.serial);
    const second = await ca.issue('renewed');
    expect((await tryConnect(running.port, client)).serial).toBe(second.serial);
    expect(running.logged).toContainEqual({
      message: 'client certificates changed: new connections use them',
      fields: undefined,
    });
  });

  test('the old certificate stays in use while a renewal is half written', async () => {
    const first = await ca.issue('halved');
    const running = await listen({}, {}, first);
    const next = await ca.issue('next');
    writeFileSync(first.certFile, next.cert);
    expect(await tryConnect(running.port, client)).toMatchObject({ serial: first.serial, isAccepted: true });
    rmSync(first.keyFile);
    expect(await tryConnect(running.port, client)).toMatchObject({ serial: first.serial, isAccepted: true });
    const problems = running.logged.filter(({ message }) => message.endsWith('the earlier ones stay'));
    expect(problems.map(({ fields }) => fields?.['error'])).toEqual([
      expect.stringContaining('--key-file: it is not the key of the certificate in --cert-file='),
      expect.stringContaining('ENOENT'),
    ]);
    renameSync(next.keyFile, first.keyFile);
    expect(await tryConnect(running.port, client)).toMatchObject({ serial: next.serial, isAccepted: true });
  });

  test('a replaced CA file applies to later connections', async () => {
    const caFile = folder.write('changing-ca.pem', ca.cert);
    const running = await listen({ authorities: named('trusted-ca-file', caFile) });
    const stranger = await otherCa.issue('stranger');
    expect((await tryConnect(running.port, stranger)).isAccepted).toBe(false);
    writeFileSync(caFile, `${ca.cert}\n${otherCa.cert}`);
    expect((await tryConnect(running.port, stranger)).isAccepted).toBe(true);
    writeFileSync(caFile, otherCa.cert);
    expect((await tryConnect(running.port, client)).isAccepted).toBe(false);
  });
});

describe('protocol', () => {
  test('the minimum and maximum TLS versions are enforced', async () => {
    const { port } = await listen({ versionMin: 'TLSv1.3' });
    expect((await tryConnect(port, client, { maxVersion: 'TLSv1.2' })).isAccepted).toBe(false);
    expect((await tryConnect(port, client)).protocol).toBe('TLSv1.3');
    const old = await listen({ versionMax: 'TLSv1.2' });
    expect((await tryConnect(old.port, client)).protocol).toBe('TLSv1.2');
  });

  test('a client cannot renegotiate, which would replace its verified certificate', async () => {
    const { port } = await listen({}, { onSecure: (socket) => socket.on('error', () => {}).write('welcome') });
    const { cert, key } = client;
    const socket = tls.connect({ port, host: '127.0.0.1', ca: ca.cert, cert, key, maxVersion: 'TLSv1.2' });
    open.add({ close: () => socket.destroy() });
    await once(socket, 'data');
    const outcome = await new Promise((resolve) => socket.on('error', resolve).renegotiate({}, resolve));
    expect(outcome).toMatchObject({ message: expect.stringContaining('no renegotiation') as string });
  });

  test('the listener chooses the ALPN protocol', async () => {
    const { port } = await listen(
      {},
      { chooseProtocol: (offered) => (offered.includes('http/1.1') ? 'http/1.1' : undefined) },
    );
    expect((await tryConnect(port, client, { ALPNProtocols: ['h2', 'http/1.1'] })).isAccepted).toBe(true);
    expect((await tryConnect(port, client)).isAccepted).toBe(true);
    expect((await tryConnect(port, client, { ALPNProtocols: ['h2'] })).isAccepted).toBe(false);
  });
});

describe('dialing', () => {
  /** Dials a listener that presents the given certificate. Returns the error, or undefined on success. */
  async function dial(
    presented: Issued,
    changes: Partial<TlsSettings> = {},
    host = '127.0.0.1',
  ): Promise<string | undefined> {
    const { port } = await listen({ requiresCertificate: false }, {}, presented);
    const { endpoint } = await listen(changes, {}, client);
    const socket = tls.connect({ port, host, ...endpoint.dialOptions(host) });
    endpoint.verifyServer(socket);
    const outcome = new Promise<string | undefined>((resolve) => {
      socket.on('error', (error) => resolve(error.message));
      socket.on('secureConnect', () => resolve(undefined));
    });
    const result = await outcome;
    socket.destroy();
    return result;
  }

  test('accepts a certificate with the same subject as its CA, and still checks its host', async () => {
    expect(await dial(await ca.issue('alike', { isSelfIssued: true }))).toBeUndefined();
    const far = await ca.issue('far', { isSelfIssued: true, hosts: ['10.0.0.1'] });
    expect(await dial(far)).toBe('x509: certificate is valid for 10.0.0.1, not 127.0.0.1');
  });

  test('requires a certificate for the dialed host from a trusted CA', async () => {
    expect(await dial(server)).toBeUndefined();
    expect(await dial(await otherCa.issue('stranger'))).toMatch(/unknown authority/);
    const elsewhere = await ca.issue('elsewhere', { hosts: ['10.0.0.1'] });
    expect(await dial(elsewhere)).toBe('x509: certificate is valid for 10.0.0.1, not 127.0.0.1');
    expect(await dial(await ca.issue('127.0.0.1', { hosts: [] }))).toMatch(/doesn't contain any IP SANs/);
    expect(await dial(await ca.issue('dialed', { usages: ['client'] }))).toMatch(/incompatible key usage/);
  });

  test('sends a bad certificate alert to a peer whose certificate it rejects', async () => {
    const refused = await listen({}, {}, await ca.issue('refused'));
    const { endpoint } = await listen({ allowedCommonNames: ['allowed'] });
    const socket = tls.connect({ port: refused.port, host: '127.0.0.1', ...endpoint.dialOptions('127.0.0.1') });
    endpoint.verifyServer(socket);
    const error = await new Promise<Error>((resolve) => socket.on('error', resolve));
    expect(error.message).toBe('client certificate authentication failed');
    endpoint.dialFailed(error, { host: '127.0.0.1', port: refused.port });
    await expect.poll(() => rejections(refused)).toContain('remote error: tls: bad certificate');
  });

  test('also enforces the allowed common names', async () => {
    expect(await dial(server, { allowedCommonNames: ['server'] })).toBeUndefined();
    expect(await dial(server, { allowedCommonNames: ['peer'] })).toBe('client certificate authentication failed');
  });

  test('presents the current certificate after a renewal', async () => {
    const first = await ca.issue('shown');
    const { endpoint } = await listen({}, {}, first);
    const strict = await listen();
    const serials: (string | undefined)[] = [];
    const listening = strict.endpoint.createServer({
      onSecure: (socket) => {
        serials.push(socket.getPeerX509Certificate()?.serialNumber.toLowerCase());
        socket.destroy();
      },
    });
    open.add(listening);
    await new Promise<void>((resolve) => listening.listen(0, '127.0.0.1', resolve));
    const { port } = listening.address() as AddressInfo;
    const go = async (): Promise<void> => {
      const socket = tls.connect({ port, host: '127.0.0.1', ...endpoint.dialOptions('127.0.0.1') });
      endpoint.verifyServer(socket);
      await closed(socket);
    };
    await go();
    const second = await ca.issue('shown');
    await go();
    expect(serials).toEqual([first.serial, second.serial]);
  });
});

describe('unusable TLS files', () => {
  test.each([
    [
      'cert-file',
      (path: string) => ({ own: { certificate: named('cert-file', path), key: named('key-file', server.keyFile) } }),
    ],
    [
      'key-file',
      (path: string) => ({ own: { certificate: named('cert-file', server.certFile), key: named('key-file', path) } }),
    ],
    ['trusted-ca-file', (path: string) => ({ authorities: named('trusted-ca-file', path) })],
    ['client-crl-file', (path: string) => ({ revoked: named('client-crl-file', path) })],
  ])(
    "a missing or malformed --%s is rejected with the flag's name",
    async (flag, changesFor: (path: string) => Partial<TlsSettings>) => {
      const missing = `${folder.dir}/missing`;
      const line = (path: string): string => `invalid value ${JSON.stringify(path)} for flag --${flag}: `;
      await expect(listen(changesFor(missing))).rejects.toThrow(`${line(missing)}ENOENT`);
      const garbage = folder.write('garbage', 'garbage');
      await expect(listen(changesFor(garbage))).rejects.toThrow(line(garbage));
      await expect(listen(changesFor(garbage))).rejects.toThrow(/^[^\n]*$/);
      await expect(listen(changesFor(folder.dir))).rejects.toThrow(`${line(folder.dir)}EISDIR`);
    },
  );

  test('a key that does not match the certificate is rejected', async () => {
    const own = { certificate: named('cert-file', server.certFile), key: named('key-file', client.keyFile) };
    await expect(listen({ own })).rejects.toThrow(
      `invalid value "${client.keyFile}" for flag --key-file: it is not the key of the certificate in --cert-file=${server.certFile}`,
    );
  });
});

describe('RSA keys of 1,024 bits', () => {
  const ciphers = `${tls.DEFAULT_CIPHERS}:@SECLEVEL=0`;
  const weakKeys = ({ logged }: Running): unknown[] =>
    logged.filter(({ message }) => message.includes('weak RSA key')).map(({ fields }) => fields);

  test.each(['TLSv1.2', 'TLSv1.3'] as const)('are accepted over %s, with one warning each', async (maxVersion) => {
    const own = await ca.issue('weak-server', { rsaBits: 1024 });
    const presented = await ca.issue('weak-client', { rsaBits: 1024 });
    const running = await listen({}, {}, own);
    for (const certificate of [presented, presented, client]) {
      expect((await tryConnect(running.port, certificate, { ciphers, maxVersion })).isAccepted).toBe(true);
    }
    expect(weakKeys(running)).toEqual([
      { subject: 'CN=weak-server', bits: 1024, source: own.certFile },
      { subject: 'CN=weak-client', bits: 1024, source: expect.stringContaining('127.0.0.1:') as string },
    ]);
  });

  test('are accepted from a member that is dialled', async () => {
    const dialled = await listen({}, {}, await ca.issue('weak-peer', { rsaBits: 1024 }));
    const dialing = await listen();
    const socket = tls.connect({ host: '127.0.0.1', port: dialled.port, ...dialing.endpoint.dialOptions('127.0.0.1') });
    dialing.endpoint.verifyServer(socket);
    expect(String(await once(socket, 'data'))).toBe('welcome');
    socket.destroy();
    expect(weakKeys(dialing)).toEqual([{ subject: 'CN=weak-peer', bits: 1024, source: '127.0.0.1' }]);
  });

  test('work over TLS 1.3 when --cipher-suites has no TLS 1.2 suite, and TLS 1.2 stays refused', async () => {
    const own = await ca.issue('weak-server', { rsaBits: 1024 });
    const { port } = await listen({ ciphers: 'TLS_AES_128_GCM_SHA256' }, {}, own);
    expect((await tryConnect(port, client, { ciphers })).isAccepted).toBe(true);
    expect((await tryConnect(port, client, { ciphers, maxVersion: 'TLSv1.2' })).isAccepted).toBe(false);
  });

  test('are the minimum: 768 bits are rejected, and so is a SHA-1 signature', async () => {
    const short = await ca.issue('short', { rsaBits: 768 });
    await expect(listen({}, {}, short)).rejects.toThrow('key too small');
    const { port } = await listen();
    const shortForAnyUse = await ca.issue('short-any', { rsaBits: 768, usages: ['any'] });
    for (const presented of [short, shortForAnyUse, await ca.issue('sha1', { hash: 'SHA-1' })]) {
      expect((await tryConnect(port, presented, { ciphers, maxVersion: 'TLSv1.2' })).isAccepted).toBe(false);
    }
  });
});
