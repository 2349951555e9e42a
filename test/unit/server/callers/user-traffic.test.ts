import { expect, test } from 'vitest';
import { UserTraffic } from '#server/callers/user-traffic.ts';

function rig(...names: string[]): { traffic: UserTraffic; users: Set<string>; listed: () => string[] } {
  const users = new Set(names);
  const traffic = new UserTraffic({ hasUser: (name) => users.has(name) });
  return { traffic, users, listed: () => traffic.report(1).map(({ user }) => user) };
}

test('rates cover the previous and the current window, and the busiest user comes first', () => {
  const { traffic, listed } = rig('a', 'b');
  traffic.accountOf('a').sentBytes += 5000;
  traffic.nextWindow();
  traffic.accountOf('b').sentBytes += 300;
  traffic.accountOf('b').reads += 30;
  expect(listed()).toEqual(['a', 'b']);
  traffic.nextWindow();
  expect(traffic.report(20)).toEqual([
    { user: 'b', reads: 30, sentBytes: 300, readsPerSecond: 1.5, sentBytesPerSecond: 15, watches: 0 },
    { user: 'a', reads: 0, sentBytes: 5000, readsPerSecond: 0, sentBytesPerSecond: 0, watches: 0 },
  ]);
});

test('an unknown name gets no account, and a deleted user keeps one only while it watches', () => {
  const { traffic, users, listed } = rig('idle', 'watching');
  for (const name of ['stranger', ...users]) traffic.accountOf(name).reads++;
  traffic.accountOf('watching').watchStreams.add({ size: 1 });
  expect(listed()).toEqual(['idle', 'watching']);
  users.clear();
  traffic.nextWindow();
  expect(listed()).toEqual(['watching']);
  traffic.accountOf('watching').watchStreams.clear();
  traffic.nextWindow();
  expect(listed()).toEqual([]);
});
