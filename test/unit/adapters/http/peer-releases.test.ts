import { expect, test } from 'vitest';
import { PeerReleases } from '#adapters/http/ui/peer-releases.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test("a peer's release follows an upgrade, a failed scrape and a return to etcd, with one scrape per period", async () => {
  const clock = new ManualClock();
  const info = (version: string): string => `up 1\nquorate_build_info{version="${version}"} 1\n`;
  const responses = [info('0.5.0'), info('0.6.0'), undefined, info('0.6.0'), 'etcd_server_has_leader 1'];
  const releases = new PeerReleases(clock, () => {
    const response = responses.shift();
    return response === undefined ? Promise.reject(new Error('no response')) : Promise.resolve(response);
  });
  for (const expected of ['0.5.0', '0.6.0', undefined, '0.6.0', undefined]) {
    releases.of('http://a');
    await Promise.resolve();
    expect(releases.of('http://a')).toBe(expected);
    clock.advance(10_000);
  }
});
