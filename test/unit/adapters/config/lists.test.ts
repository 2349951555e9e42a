/** A list that is written by hand gives the intended items, or a message that names the cause. */
import { expect, test } from 'vitest';
import { valueFromFile, valueFromText } from '#adapters/config/option-value.ts';
import { optionNames, specOf } from '#adapters/config/options.ts';
import { config, failure } from './run.ts';

const LISTS = Array.from(optionNames()).flatMap(([name, { spec }]) =>
  spec.type === 'list' ? [[name, spec] as const] : [],
);

test.each(LISTS)('--%s ignores white space and empty items', (_, spec) => {
  for (const text of ['a, b', ' a ,b ', 'a,b,', 'a,,b', 'a,\n  b\n', 'a\r\nb', 'a,\u00a0b'])
    expect(valueFromText(spec, text)).toEqual(['a', 'b']);
  expect(() => valueFromText(spec, '"a,b"')).toThrow('the quotes in "a are part of the value');
});

test('an empty item neither allows certificates without a name, nor lifts the restriction', () => {
  const spec = specOf('peer-cert-allowed-cn');
  expect(valueFromFile(spec, ['a', null])).toEqual(['a']);
  expect(valueFromFile(spec, [null])).not.toEqual([]);
  expect(valueFromText(spec, ' , ')).not.toEqual([]);
});

test('a common name may hold a space, and in a file also a comma', () => {
  const spec = specOf('peer-cert-allowed-cn');
  expect(valueFromText(spec, 'etcd peer, b')).toEqual(['etcd peer', 'b']);
  expect(valueFromFile(spec, ['Example, Inc.'])).toEqual(['Example, Inc.']);
});

test.each([
  ['--host-whitelist=a b', 'separate the items with commas'],
  ['--peer-cert-allowed-hostname=a;b', 'separate the items with commas'],
  ['--kubernetes-prefix=/a /b', 'separate the items with commas'],
  ['--prefix-quota=/a/=1GiB /b/=2GiB', 'several quotas'],
  ['--prefix-quota=/a/=5keys;/b/=2GiB', 'several quotas'],
  ['--prefix-quota=/a/ =1GiB', 'the space before the ='],
])('%s is refused', (flag, cause) => {
  expect(failure([flag]).line).toContain(cause);
});

test('a space may follow a comma in --initial-cluster and --auth-token', () => {
  const { initialCluster, auth } = config([
    '--name=b',
    '--initial-cluster=a=http://a:2380, b=http://localhost:2380, ',
    '--auth-token=jwt, sign-method=HS256, priv-key=k , ttl=1m',
  ]);
  expect(initialCluster.map(({ name }) => name)).toEqual(['a', 'b']);
  expect(auth.token).toMatchObject({ privateKeyFile: 'k', ttlMs: 60_000 });
});
