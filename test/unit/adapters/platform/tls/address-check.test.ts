/** What an operator reads when a peer's certificate does not match the peer's address. */
import { X509Certificate } from 'node:crypto';
import { afterAll, expect, test } from 'vitest';
import { type Names, whyNotFrom } from '#adapters/platform/tls/address-check.ts';
import { CertificateFolder } from '../../../../support/certificates.ts';

const folder = new CertificateFolder();
const ca = folder.authority('ours');
afterAll(() => folder.remove());

const POD = 'quorate-1.quorate-peers.prod.svc.cluster.local';
const names: Names = {
  forward: (name) =>
    name === 'quorate.prod.svc' ? Promise.resolve(['10.96.0.7', '10.96.0.8']) : Promise.reject(new Error('ENOTFOUND')),
  reverse: (address) => (address === '10.244.0.5' ? Promise.resolve([POD]) : Promise.reject(new Error('ETIMEOUT'))),
};

async function rejection(hosts: readonly string[], address: string): Promise<string | undefined> {
  const { cert } = await (await ca).issue('peer', { hosts });
  return whyNotFrom(new X509Certificate(cert), address, names);
}

test('the error for a peer address that does not match its certificate lists every DNS lookup and its result', async () => {
  expect(await rejection(['quorate.prod.svc', 'gone.prod.svc', '*.quorate-peers.prod.svc'], '10.244.0.5')).toBe(
    'tls: "10.244.0.5" does not match any of DNSNames ["quorate.prod.svc","gone.prod.svc","*.quorate-peers.prod.svc"] (' +
      '"quorate.prod.svc" resolves to ["10.96.0.7","10.96.0.8"]; lookup of "gone.prod.svc" failed: ENOTFOUND; ' +
      `"10.244.0.5" resolves to ["${POD}"]; a wildcard matches only the names that the address resolves to)`,
  );
});

test('a rejection reports a failed reverse lookup and the IP SANs', async () => {
  expect(await rejection(['quorate.prod.svc', '10.0.0.1'], '10.244.0.6')).toBe(
    'tls: "10.244.0.6" does not match any of DNSNames ["quorate.prod.svc"] (IP SANs are ["10.0.0.1"]; ' +
      '"quorate.prod.svc" resolves to ["10.96.0.7","10.96.0.8"]; lookup of "10.244.0.6" failed: ETIMEOUT)',
  );
});

test('a peer is accepted if a wildcard in its certificate covers the reverse DNS name of its address', async () => {
  expect(await rejection(['*.quorate-peers.prod.svc.cluster.local'], '10.244.0.5')).toBeUndefined();
});
