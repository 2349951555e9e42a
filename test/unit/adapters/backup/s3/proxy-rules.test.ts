import { expect, test } from 'vitest';
import { proxyFor } from '#adapters/backup/s3/proxy-rules.ts';

const STORE = { host: 's3.example', port: 443 };

test('each scheme has its variable, and the lower-case name takes precedence', () => {
  const environment = {
    HTTP_PROXY: 'a.example:3128',
    HTTPS_PROXY: 'http://b.example',
    https_proxy: 'https://c.example',
  };
  expect(proxyFor('http', STORE, environment)?.origin).toBe('http://a.example:3128');
  expect(proxyFor('https', STORE, environment)?.origin).toBe('https://c.example');
  expect(proxyFor('https', STORE, { HTTP_PROXY: 'a.example', HTTPS_PROXY: '' })).toBeUndefined();
});

test.each(['socks5://p.example', 'http://user:SEC/RET@p.example', 'http://user:1/RET@p.example'])(
  'the proxy URL %s is rejected',
  (url) => {
    expect(() => proxyFor('https', STORE, { HTTPS_PROXY: url })).toThrow(
      /^HTTPS_PROXY=\w+:\/\/(\*\*\*@)?p.example is not/,
    );
    expect(proxyFor('https', STORE, { HTTPS_PROXY: url, NO_PROXY: '*' })).toBeUndefined();
  },
);

test.each([
  ['', 's3.example', false],
  ['a, S3.Example ,b', 's3.example', true],
  ['example', 's3.example', true],
  ['.example', 's3.example', true],
  ['*.example', 'b.s3.example', true],
  ['3.example', 's3.example', false],
  ['s3.example:443', 's3.example', true],
  ['s3.example:9000', 's3.example', false],
  ['192.0.2.1', '192.0.2.1', true],
  ['2.1', '192.0.2.1', false],
  ['192.0.2.0/25', '192.0.2.127', true],
  ['192.0.2.0/25', '192.0.2.128', false],
  ['192.0.2.0/33,x/8,::/0', '192.0.2.0', false],
  ['192.0.2.0/24', 's3.example', false],
  ['2001:db8::/32', '2001:db8::5', true],
  ['2001:db8:0::5', '2001:db8::5', true],
  ['[2001:db8::5]:443', '2001:db8::5', true],
])('NO_PROXY=%j exempts %s: %s', (NO_PROXY, host, isDirect) => {
  expect(proxyFor('https', { host, port: 443 }, { HTTPS_PROXY: 'p.example', NO_PROXY }) === undefined).toBe(isDirect);
});
