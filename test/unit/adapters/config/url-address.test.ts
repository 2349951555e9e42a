import { describe, expect, test } from 'vitest';
import { isBindable, parseUrlAddress, parseUrlList } from '#adapters/config/url-address.ts';

describe('parseUrlAddress', () => {
  test.each([
    ['http://127.0.0.1:2379', { kind: 'tcp', secure: false, host: '127.0.0.1', port: 2379 }],
    ['https://example.com:1', { kind: 'tcp', secure: true, host: 'example.com', port: 1 }],
    ['http://[::1]:2379', { kind: 'tcp', secure: false, host: '::1', port: 2379 }],
    ['http://:2379', { kind: 'tcp', secure: false, host: '', port: 2379 }],
    ['http://localhost:0', { kind: 'tcp', secure: false, host: 'localhost', port: 0 }],
    ['unix:///run/etcd.sock', { kind: 'unix', secure: false, path: '/run/etcd.sock' }],
    ['unix:run/etcd.sock', { kind: 'unix', secure: false, path: 'run/etcd.sock' }],
    ['unixs://localhost:2379', { kind: 'unix', secure: true, path: 'localhost:2379' }],
  ])('parses %s', (text, address) => expect(parseUrlAddress(text)).toEqual({ text, ...address }));

  test('accepts an upper-case scheme and surrounding spaces', () => {
    expect(parseUrlAddress(' HTTP://LocalHost:2379 ').text).toBe('http://LocalHost:2379');
  });

  test.each([
    ['', 'must start with http://'],
    ['foo', 'must start with http://'],
    ['ftp://127.0.0.1:2379', 'must start with http://'],
    ['127.0.0.1:2379', 'must start with http://'],
    ['localhost:2379', 'must start with http://'],
    ['http:/localhost:2379', 'must start with http://'],
    ['http://127.0.0.1', 'form scheme://host:port'],
    ['http://::1:2379', 'form scheme://host:port'],
    ['http://[::1:2379', 'form scheme://host:port'],
    ['http://user@host:2379', 'form scheme://host:port'],
    ['http://a b:2379', 'form scheme://host:port'],
    ['http://127.0.0.1:2379/', 'nothing may follow the port'],
    ['http://127.0.0.1:2379/path', 'nothing may follow the port'],
    ['http://127.0.0.1:2379?x=1', 'nothing may follow the port'],
    ['http://127.0.0.1:', 'port must be a number'],
    ['http://127.0.0.1:65536', 'port must be a number'],
    ['http://127.0.0.1:abc', 'form scheme://host:port'],
    ['unix://', 'path of the socket is missing'],
  ])('rejects %j', (text, problem) => expect(() => parseUrlAddress(text)).toThrow(problem));
});

describe('URL lists', () => {
  test('are sorted and deduplicated', () => {
    const list = parseUrlList('http://b:1, http://a:2,http://b:1,HTTP://a:2');
    expect(list.map((url) => url.text)).toEqual(['http://a:2', 'http://b:1']);
  });

  test('empty text is an empty list', () => expect(parseUrlList('')).toEqual([]));

  test('name the invalid URL in the error', () => {
    expect(() => parseUrlList('http://a:1,b')).toThrow('"b": it must start with');
    expect(() => parseUrlList('http://a:1,')).toThrow('"": it must start with');
  });
});

test.each([
  ['http://127.0.0.1:1', true],
  ['http://0.0.0.0:1', true],
  ['http://[::]:1', true],
  ['http://localhost:1', true],
  ['unix://anything', true],
  ['http://example.com:1', false],
  ['http://:1', false],
  ['http://LOCALHOST:1', false],
  ['http://1.2.3:1', false],
])('%s is a valid listen address: %s', (text, bindable) => expect(isBindable(parseUrlAddress(text))).toBe(bindable));

test('an IPv6 address may have a zone, which stays encoded in the advertised text', () => {
  const text = 'http://[fe80::1%25eth0.7]:2380';
  const address = parseUrlAddress(text);
  expect(address).toEqual({ kind: 'tcp', text, secure: false, host: 'fe80::1%eth0.7', port: 2380 });
  expect(isBindable(address)).toBe(true);
});

test.each(['fe80::1%eth0', 'fe80::1%25', 'fe80::1%252', 'fe80::1%25a%25b', '10.0.0.1%25eth0'])(
  '[%s] has no valid zone',
  (host) => expect(() => parseUrlAddress(`http://[${host}]:2380`)).toThrow('a zone must be %25 and an interface name'),
);
