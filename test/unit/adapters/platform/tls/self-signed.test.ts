import { X509Certificate, createPrivateKey } from 'node:crypto';
import { readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { ensureSelfSigned } from '#adapters/platform/tls/self-signed.ts';
import { tempDir } from '../../../../support/temp-dir.ts';
import { named } from '../../../../support/tls-settings.ts';

const dir = tempDir('quorate-self-signed-', afterAll);

const NOW = new Date('2026-01-01T00:00:00Z');
const DAY_MS = 24 * 3600 * 1000;

function filesIn(folder: string): Parameters<typeof ensureSelfSigned>[0] {
  return {
    certificate: named('auto-tls', join(dir, folder, 'cert.pem')),
    key: named('auto-tls', join(dir, folder, 'key.pem')),
  };
}

function read(folder: string): X509Certificate {
  return new X509Certificate(readFileSync(filesIn(folder).certificate.path));
}

test('a self-signed certificate has the given hosts and validity, and a matching key', async () => {
  const wanted = { hosts: ['127.0.0.1', '::1', 'localhost', 'localhost'], validityYears: 2, isForDialing: false };
  const { isNew, validTo } = await ensureSelfSigned(filesIn('a/b'), wanted, NOW);
  const certificate = read('a/b');
  expect(isNew).toBe(true);
  expect(validTo.getTime() - NOW.getTime()).toBe(2 * 365 * DAY_MS);
  expect(certificate.validToDate).toEqual(validTo);
  expect(certificate.subjectAltName).toBe('IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1, DNS:localhost');
  expect(certificate.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1']);
  expect(certificate.checkPrivateKey(createPrivateKey(readFileSync(filesIn('a/b').key.path)))).toBe(true);
  expect(certificate.verify(certificate.publicKey)).toBe(true);
  expect(statSync(filesIn('a/b').key.path).mode & 0o777).toBe(0o600);
});

test('an existing self-signed certificate is kept until it expires', async () => {
  const wanted = { hosts: ['127.0.0.1'], validityYears: 1, isForDialing: true };
  await ensureSelfSigned(filesIn('c'), wanted, NOW);
  const first = read('c');
  expect(first.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']);
  const soon = new Date(NOW.getTime() + 364 * DAY_MS);
  expect(await ensureSelfSigned(filesIn('c'), wanted, soon)).toEqual({ isNew: false, validTo: first.validToDate });
  expect(read('c').serialNumber).toBe(first.serialNumber);
  const later = new Date(NOW.getTime() + 366 * DAY_MS);
  expect(await ensureSelfSigned(filesIn('c'), wanted, later)).toMatchObject({ isNew: true });
  expect(read('c').serialNumber).not.toBe(first.serialNumber);
});

test.each<[string, (files: ReturnType<typeof filesIn>) => void]>([
  ['an empty key', ({ key }) => truncateSync(key.path)],
  ['an empty certificate', ({ certificate }) => truncateSync(certificate.path)],
  ['a truncated key', ({ key }) => truncateSync(key.path, 100)],
  ['a certificate of zeros', ({ certificate }) => writeFileSync(certificate.path, Buffer.alloc(600))],
  ['the key of another pair', ({ key }) => writeFileSync(key.path, readFileSync(filesIn('other').key.path))],
])('a self-signed certificate is replaced if a crash has left %s', async (name, damage) => {
  const wanted = { hosts: ['127.0.0.1'], validityYears: 1, isForDialing: true };
  for (const folder of [name, 'other']) await ensureSelfSigned(filesIn(folder), wanted, NOW);
  damage(filesIn(name));
  expect(await ensureSelfSigned(filesIn(name), wanted, NOW)).toMatchObject({ isNew: true });
  expect(read(name).checkPrivateKey(createPrivateKey(readFileSync(filesIn(name).key.path)))).toBe(true);
});

test('a self-signed certificate names a link-local address without its zone', async () => {
  await ensureSelfSigned(filesIn('zone'), { hosts: ['fe80::1%eth0'], validityYears: 1, isForDialing: true }, NOW);
  expect(read('zone').subjectAltName).toBe('IP Address:FE80:0:0:0:0:0:0:1');
});
