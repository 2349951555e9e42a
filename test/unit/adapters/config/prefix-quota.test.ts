import { expect, test } from 'vitest';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { config, failure, fromFile } from './run.ts';

function limits({ prefixQuotas }: ServerConfig): string[] {
  return prefixQuotas.prefixes.map(({ prefix, limit, unit }) => `${prefix} ${limit} ${unit}`);
}

test('prefix quotas accumulate over repeated flags and comma-separated values', () => {
  const flags = ['--prefix-quota', '/a/=1GiB, /b=c/=1.5mb', '--prefix-quota=/a/=20keys', '--prefix-quota=/k/=2Ki,z=0B'];
  expect(limits(config(flags))).toEqual([
    '/a/ 1073741824 bytes',
    '/b=c/ 1500000 bytes',
    '/a/ 20 keys',
    '/k/ 2048 bytes',
    'z 0 bytes',
  ]);
});

test('prefix quotas can be set by an environment variable or a configuration file', () => {
  expect(limits(config('', { ETCD_PREFIX_QUOTA: '/a/=1kB,/b/=1key' }))).toEqual(['/a/ 1000 bytes', '/b/ 1 keys']);
  expect(limits(fromFile('prefix-quota:\n  - /a,b/=1kB\n'))).toEqual(['/a,b/ 1000 bytes']);
});

test.for(['/a/', '/a/=', '=1GiB', '/a/=100', '/a/=-1GiB', '/a/=1.5keys', '/a/=1XB'])('%s is rejected', (value) => {
  const { line } = failure([`--prefix-quota=${value}`]);
  expect(line).toContain('--prefix-quota');
  expect(line).toContain(value);
});

test("--resource-type-quota is a share of the store's quota", () => {
  expect(config('').prefixQuotas).toEqual({ prefixes: [], tenants: [], resourceType: undefined });
  expect(config('--resource-type-quota=25%').prefixQuotas.resourceType?.limit).toBe(512 * 1024 ** 2);
  for (const value of ['25', '0.25', '0%', '101%']) {
    expect(failure(`--resource-type-quota=${value}`).line).toContain('from 1% to 100%');
  }
  expect(failure('--resource-type-quota=25% --quota-backend-bytes=-1').line).toContain('turned off');
});

test('--tenant-quota takes the parent of the tenants', () => {
  expect(config('--tenant-quota=/=1kB').prefixQuotas.tenants).toMatchObject([{ prefix: '/', limit: 1000 }]);
  for (const value of ['/tenants=1GiB', '/tenants/*/=1GiB', '/tenants/=1']) {
    expect(failure([`--tenant-quota=${value}`]).line).toContain('--tenant-quota');
  }
});
