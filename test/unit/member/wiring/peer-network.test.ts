import { expect, test } from 'vitest';
import { parseUrlAddress } from '#adapters/config/url-address.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { memberLocalAddress } from '#member/wiring/peer-network.ts';
import type { Logger } from '#core/ports/logger.ts';

function localAddressFor(isOn: boolean, ...urls: string[]): [string | undefined, string[]] {
  const logged: string[] = [];
  const note = (message: string): void => void logged.push(message);
  const logger: Logger = { debug: note, info: note, warn: note, error: note };
  const config = { initialAdvertisePeerUrls: urls.map(parseUrlAddress), featureGates: { SetMemberLocalAddr: isOn } };
  return [memberLocalAddress(config as unknown as ServerConfig, logger), logged];
}

test('no local address is set without the feature gate', () => {
  expect(localAddressFor(false, 'https://192.168.100.110:2380')).toEqual([undefined, []]);
});

// The cases of etcd's own test.
test.each([
  [['http://localhost:2380'], undefined],
  [['https://0.0.0.0:2380'], undefined],
  [['https://[::]:2380'], undefined],
  [['https://127.0.0.1:2380', 'https://127.9.9.9:2380'], undefined],
  [['https://[::1]:2380'], undefined],
  [['https://host-3.corp.internal:2380'], undefined],
  [['https://192.168.100.110:2380'], '192.168.100.110'],
  [['https://host-3.corp.internal:2380', 'https://192.168.100.110:2380'], '192.168.100.110'],
  [['https://[2001:db8:85a3::8a2e:370:7334]:2380', 'https://192.168.100.110:2380'], '192.168.100.110'],
  [['https://[2001:db8:85a3::8a2e:370:7334]:2380'], '2001:db8:85a3::8a2e:370:7334'],
])('the local address for the peer URLs %j is %s', (urls, expected) => {
  const [address, [first, second]] = localAddressFor(true, ...urls);
  expect(address).toBe(expected);
  expect(first).toBe('searching for a suitable member local address in AdvertisePeerURLs');
  expect(second).toMatch(expected === undefined ? /^unable to set a member local address/ : /^setting member local/);
});
