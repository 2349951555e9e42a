/** The dashboard in a real browser, with proxies, certificates, an etcd member, backups, quotas and outages. */
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import type { BrowserContextOptions } from 'playwright-core';
import { credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { BROWSER } from '../../support/browser.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import {
  expectText,
  expectTexts,
  FAILED_REQUEST,
  follow,
  ignoreErrors,
  leavePages,
  logIn,
  open,
  picture,
  press,
  region,
  rows,
  SOON,
  withBrowser,
} from '../../support/dashboard-page.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { storedObject } from '../../support/kubernetes-values.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { startReverseProxy } from '../../support/reverse-proxy.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';

const readyTimeoutMs = 60_000;

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

withBundleForFile();
withBrowser();

describe.skipIf(lacks(BROWSER))('the dashboard of a three-member cluster', () => {
  let cluster: TestCluster;
  let client: RawClient;
  let url = '';

  beforeAll(async () => {
    cluster = await TestCluster.start(['quorate', 'quorate', 'quorate'], ['--enable-ui']);
    const leader = await cluster.leader();
    client = leader.client;
    url = `${leader.server.clientUrl}/ui/`;
  });
  afterAll(async () => cluster?.stop());

  test.for(['', '/stores/prod'])(
    'works behind a reverse proxy at the path "%s/", and resumes a watch that it cuts',
    async (prefix) => {
      const proxy = await startReverseProxy(new URL(url).origin, prefix);
      const key = `/proxied${prefix}`;
      const page = await open(`${proxy.url}/ui`);
      await expectText(page.locator('[data-tile=Memory]'), /\d MB/);
      await page.goto(`${proxy.url}/ui/#/watch?key=${key}`);
      await expectText(region(page, 'Events').getByRole('status'), /^Watching/);
      proxy.fail(true);
      await expectText(region(page, 'Events').getByRole('alert'), 'The server responded with HTTP status 502.');
      await client.put({ key, value: 'through' });
      proxy.fail(false);
      await expectTexts(page.locator('.preview'), ['through']);
      await page.goto(`${proxy.url}/ui/#/keys?key=${key}`);
      await expectText(page.locator('pre'), 'through');
      const write = `fetch('../v3/kv/put', { method: 'POST', body: '{"key":"Zm9v"}' }).then(() => 'sent', String)`;
      expect(await page.evaluate(write)).toMatch(/^TypeError/);
      ignoreErrors(page, /^Failed to load resource|Content Security Policy/);
    },
  );

  test('names the header that a reverse proxy with a path prefix lacks', async () => {
    const proxy = await startReverseProxy(new URL(url).origin, '/etcd', {});
    const page = await open(`${proxy.url}/ui/`);
    await expectText(page.locator('.banner'), 'X-Forwarded-Prefix');
    ignoreErrors(page, /Content Security Policy/);
  });

  test('shows a stopped member as down, and keeps updating the others', async () => {
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error('no follower');
    const page = await open(url);
    await follower.server.kill();
    const row = rows(page, 'Members').filter({ hasText: follower.server.endpoint });
    await row.locator('.dot.bad').waitFor();
    await expectText(row.locator('.trouble'), /^its client URL refuses connections$/);
    await expectText(page.locator('.health'), '2 of 3 members up');
    await expectText(row.locator('[data-label=Role]'), 'unreachable');
    await expectText(row.locator('[data-label="Round trip"]'), /^–$/);
  });

  test('says that the quorum is lost, and marks all figures as old when the serving member stops too', async () => {
    const leader = await cluster.leader();
    const page = await open(`${leader.server.clientUrl}/ui/`);
    const own = rows(page, 'Members').filter({ hasText: leader.server.endpoint });
    await own.locator('.dot.good').waitFor();
    for (const { server } of cluster.running) if (server !== leader.server) await server.kill();
    await expectText(page.locator('.alarms'), /^The quorum is lost: .* 1 of 3 voting members, and 2 are needed\./);
    await expectText(page.locator('.health'), 'quorum lost');

    await leader.server.kill();
    await expectText(page.locator('.banner'), /^The server cannot be reached\. The figures are from \d\d:\d\d:\d\d\./);
    await expectText(own.locator('[data-label=Role]'), /^was /);
    expect(await page.locator('.dot:not(.unknown)').count()).toBe(0);
    expect(await page.evaluate(`getComputedStyle(document.querySelector('.tiles')).filter`)).toBe('grayscale(1)');
    ignoreErrors(page, FAILED_REQUEST);
  });
});

describe.skipIf(lacks(BROWSER) || lacks(ETCD))('the dashboard of a cluster with an etcd member', () => {
  test('shows that member as the leader, the keys written through it, and a learner', async () => {
    const flagsOf = (kind: string): string[] => (kind === 'quorate' ? ['--enable-ui'] : []);
    const cluster = await TestCluster.start(['quorate', 'etcd'], ['--strict-reconfig-check=false'], { flagsOf });
    onTestFinished(() => cluster.stop());
    const [quorate, etcd] = [cluster.members[0]!, cluster.members[1]!];
    await cluster.moveLeader(etcd);
    await etcd.client.put({ key: '/from/etcd', value: 'replicated' });
    await etcd.client.unary('etcdserverpb.Cluster', 'MemberAdd', {
      peerURLs: [await cluster.newPeerUrl()],
      isLearner: true,
    });
    const page = await open(`${quorate.server.clientUrl}/ui/`);
    const row = rows(page, 'Members').filter({ hasText: etcd.server.endpoint });
    await row.locator('.dot.good').waitFor();
    await expectText(row.locator('[data-label=Role]'), 'leader');
    await expectText(row.locator('[data-label=Release]'), /^etcd API 3\.\d+\.\d+/);
    await expectText(row.locator('[data-label=Lag]'), /^0$/);
    await expectText(rows(page, 'Members').filter({ hasText: 'not started' }).locator('[data-label=Role]'), 'learner');
    await page.goto(`${quorate.server.clientUrl}/ui/#/keys?key=/from/etcd`);
    await expectText(page.locator('pre'), 'replicated');
  });
});

describe.skipIf(lacks(BROWSER))('the dashboard of two members with TLS, client certificates and users', () => {
  const folder = new CertificateFolder();
  let servers: readonly ServerProcess[] = [];
  let url = '';
  let certificate: BrowserContextOptions = {};
  let client: RawClient;
  let anonymous: AuthClient;

  beforeAll(async () => {
    const authority = await folder.authority('ours');
    const server = await authority.issue('server', { hosts: ['127.0.0.1'] });
    const own = await authority.issue('browser', { hosts: [] });
    const tls = [`--cert-file=${server.certFile}`, `--key-file=${server.keyFile}`, '--client-cert-auth'];
    const flags = [...tls, `--trusted-ca-file=${authority.caFile}`, '--enable-ui', '--bcrypt-cost=4'];
    const peers = [await freePort(), await freePort()].map((port) => `http://127.0.0.1:${port}`);
    const initial = peers.map((peer, i) => `t${i}=${peer}`).join(',');
    servers = await Promise.all(
      peers.map((peer, i) => {
        const place = [`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`];
        return startQuorate({
          isSecure: true,
          readyTimeoutMs,
          name: `t${i}`,
          flags: [...flags, ...place, `--initial-cluster=${initial}`],
        });
      }),
    );
    const [{ clientUrl, endpoint } = { clientUrl: '', endpoint: '' }] = servers;
    url = `${clientUrl}/ui/`;
    const { certFile: certPath, keyFile: keyPath } = own;
    certificate = { ignoreHTTPSErrors: true, clientCertificates: [{ origin: clientUrl, certPath, keyPath }] };
    const pair = [Buffer.from(own.key), Buffer.from(own.cert)] as const;
    client = new RawClient(endpoint, {}, credentials.createSsl(Buffer.from(authority.cert), ...pair));
    await client.put({ key: '/mine/a', value: 'for ann' });
    await client.put({ key: '/secret/a', value: 'for nobody' });
    anonymous = new AuthClient(client);
    await anonymous.addUser('root', 'rootpw');
    await anonymous.call('UserGrantRole', { user: 'root', role: 'root' });
    await anonymous.addUser('ann', 'annpw');
    await anonymous.give('ann', 'mine', { permType: 'READ', key: '/mine/', range_end: '/mine0' });
  });
  afterAll(async () => {
    client?.close();
    await Promise.all(servers.map((server) => server.stop()));
    folder.remove();
  });

  test('needs a client certificate, and nothing more while authentication is off', async () => {
    const page = await open(`${url}#/keys?key=/secret/a`, certificate);
    await expectText(page.locator('pre'), 'for nobody');
    await expectText(page.locator('.health'), '2 of 2 members up');
    const stranger = await open('about:blank', { ignoreHTTPSErrors: true });
    await expect(stranger.goto(url)).rejects.toThrow(/net::ERR_(BAD_SSL|SSL|CONNECTION|EMPTY|SOCKET)/);
  });

  describe('with authentication', () => {
    const unauthorized = /status of 40[013]/;
    let root: AuthClient;

    beforeAll(async () => {
      await anonymous.call('AuthEnable');
      root = await anonymous.login('root', 'rootpw');
    });

    test('lets users log in, and stores nothing in the browser', async () => {
      const page = await open(url, certificate);
      await page.getByLabel('User').fill('ann');
      await page.getByLabel('Password').fill('wrong');
      await page.getByRole('button', { name: 'Log in' }).click();
      await expectText(page.getByRole('alert').last(), 'The user name or the password is wrong.');
      await page.getByLabel('Password').fill('annpw');
      await page.getByRole('button', { name: 'Log in' }).click();
      await expectText(page.locator('.user'), 'ann');
      // The other member requires a client certificate and a user.
      await expect.poll(() => rows(page, 'Members').locator('.dot.good').count(), SOON).toBe(2);

      await follow(page, 'Keys');
      await follow(page, '/mine/a');
      await expectText(page.locator('pre'), 'for ann');
      await follow(page, 'Usage');
      await expectTexts(rows(page, 'Prefixes').locator('a'), ['/mine/']);
      expect(await page.locator('main').textContent()).not.toContain('/secret/');

      expect(await page.evaluate('JSON.stringify([localStorage, sessionStorage, document.cookie])')).toBe('[{},{},""]');
      await page.getByRole('button', { name: 'Log out' }).click();
      await page.getByLabel('Password').waitFor();
      // The browser itself logs each error response.
      ignoreErrors(page, unauthorized);
    });

    test('returns to the login page when the token is no longer valid', async () => {
      await root.addUser('bob', 'bobpw');
      const page = await open(url, certificate);
      await logIn(page, 'bob');
      await expect.poll(() => rows(page, 'Members').count(), SOON).toBe(2);
      await root.call('UserDelete', { name: 'bob' });
      await expectText(page.locator('.login .message'), 'The login has expired. Log in again.');
      ignoreErrors(page, unauthorized);
    });

    test('the login page says that the quorum is lost', async () => {
      await servers[1]?.kill();
      const page = await open(url, certificate);
      await page.getByLabel('Password').waitFor();
      await expectText(page.locator('.banner'), /^The quorum is lost: .* 1 of 2 voting members, and 2 are needed\./);
      ignoreErrors(page, unauthorized);
    });
  });
});

describe.skipIf(lacks(BROWSER))('the dashboard of a member that writes a backup', () => {
  test('lists the backup, counts one key in the singular, and warns while the backup fails or cannot be read', async () => {
    const parent = mkdtempSync(join(tmpdir(), 'ui-backup-'));
    const folder = join(parent, 'backup');
    mkdirSync(folder);
    const backup = [`--backup-to=${pathToFileURL(folder).href}`, '--backup-interval=100ms'];
    const server = await startQuorate({ flags: ['--enable-ui', ...backup], readyTimeoutMs });
    const client = new RawClient(server.endpoint);
    onTestFinished(async () => {
      client.close();
      await server.stop();
      rmSync(parent, { recursive: true, force: true });
    });
    await client.put({ key: 'a', value: 'b' });
    const written = (): boolean =>
      readdirSync(folder, { recursive: true }).some((name) => String(name).includes('snapshot-'));
    await expect.poll(written, SOON).toBe(true);
    const page = await open(`${server.clientUrl}/ui/`);
    await expect.poll(() => rows(page, 'Backups').count(), SOON).toBe(1);
    await expectText(region(page, 'Backups').getByRole('status'), /revision \d/);
    await expectText(page.locator('[data-tile=Space]'), /\d [kM]?B[\d.]+ GB free of 2\.15 GB$/);
    await expectText(page.locator('[data-tile=Leader] small'), 'no change');
    await follow(page, 'Usage');
    await expectText(page.locator('.summary'), '1 key holds');

    renameSync(folder, join(parent, 'moved'));
    writeFileSync(folder, 'not a directory');
    await client.put({ key: 'a', value: 'c' });
    await expectText(page.locator('.alarms'), /The backup fails, and is \d+ s behind\./);
    // A restart drops the member's cached listing.
    await server.kill();
    await expectText(page.locator('.banner'), 'The server cannot be reached.');
    await server.restart();
    await expectText(page.locator('.alarms'), 'The backup cannot be read.');
    await follow(page, 'Overview');
    await expectText(region(page, 'Backups').getByRole('status'), 'The backup cannot be read');
    ignoreErrors(page, FAILED_REQUEST);
  });

  test("warns on a follower's page that the backup has stalled, and marks the figures as old when that member hangs", async () => {
    const folder = mkdtempSync(join(tmpdir(), 'ui-backup-'));
    const cluster = await TestCluster.start(['quorate', 'quorate'], ['--enable-ui']);
    onTestFinished(async () => {
      await cluster.stop();
      rmSync(folder, { recursive: true, force: true });
    });
    // Only the follower has a destination, so the leader writes no backup.
    const [leader, follower] = [cluster.members[0]!, cluster.members[1]!];
    await follower.server.kill();
    await follower.server.restart([`--backup-to=${pathToFileURL(folder).href}`, '--backup-interval=100ms']);
    await cluster.moveLeader(leader);
    await leader.client.put({ key: 'a', value: 'b' });
    const page = await open('about:blank', {});
    await page.clock.install();
    await page.goto(`${follower.server.clientUrl}/ui/`);
    const bannerAfterPoll = async (): Promise<string | null> => {
      await page.clock.fastForward(2000);
      return page.locator('.alarms').textContent();
    };
    await expect
      .poll(bannerAfterPoll, { timeout: 90_000, interval: 100 })
      .toMatch(/The backup is at least .* behind\./);
    follower.server.signal('SIGSTOP');
    const healthAfterPoll = () => bannerAfterPoll().then(() => page.locator('.health').textContent());
    await expect.poll(healthAfterPoll, SOON).toBe('no response');
    expect(await page.locator('.overview.stale').count()).toBe(1);
  });
});

describe.skipIf(lacks(BROWSER))('the dashboard of a store that fills up', () => {
  const widgets = '/registry/example.com/widgets/';
  const markup = '/<img src=x onerror=alert(1)>/';
  let server: ServerProcess;
  let client: RawClient;

  beforeAll(async () => {
    server = await startQuorate({ flags: ['--enable-ui', `--prefix-quota=${widgets}=130keys`], readyTimeoutMs });
    client = new RawClient(server.endpoint);
    const managers = [{ manager: '<b>operator</b>', timeSeconds: 1 }];
    const value = storedObject({ apiVersion: 'example.com/v1', kind: 'Widget', name: 'w', managers });
    const keys = Array.from({ length: 130 }, (_, n) => `${widgets}${n < 120 ? 'shop' : 'test'}/w-${n}`);
    await Promise.all(keys.map((key) => client.put({ key, value })));
    await client.put({ key: `${markup}k`, value: 'x'.repeat(5000) });
    await client.put({ key: '/registry/secrets/shop/db', value: 'k8s:enc:aescbc:v1:key1:\x01\x02' });
    await client.put({ key: '/registry/secrets/shop/packed', value: gzipSync('hunter2') });
  });
  afterAll(async () => {
    client?.close();
    await server?.stop();
  });

  test('the usage tree sorts and expands, and its chart follows a growing prefix', async () => {
    const page = await open(`${server.clientUrl}/ui/#/usage`);
    const tree = page.getByRole('region', { name: 'Prefixes' });
    const names = (): Promise<string[]> => tree.locator('a').allTextContents();
    await expect.poll(names, SOON).toEqual([widgets, markup, '/registry/secrets/']);
    await tree.getByRole('button', { name: 'Keys', exact: true }).click();
    await expect.poll(names, SOON).toEqual([widgets, '/registry/secrets/', markup]);
    await tree.getByRole('button', { name: `Prefixes in ${widgets}` }).click();
    const expanded = [widgets, 'shop/', 'test/', '/registry/secrets/', markup];
    await expect.poll(names, SOON).toEqual(expanded);
    await page.reload();
    await expect.poll(names, SOON).toEqual(expanded);
    expect(await tree.locator('[data-label=Keys]').allTextContents()).toEqual(['130', '120', '10', '2', '1']);
    await expectText(rows(page, 'Quotas'), /130 keys130 keysrejects new keys$/);
    await expectText(rows(page, 'Largest keys').first(), `${markup}k`);
    await expectText(rows(page, 'Largest keys').nth(1), /<b>operator<\/b>$/);
    expect(await page.locator('main img, main b').count()).toBe(0);

    const chart = page.getByRole('region', { name: 'Size', exact: true });
    const before = await picture(chart);
    // The refresh moves this row, which must keep the focus.
    await press(page, 'Size');
    await expect.poll(names, SOON).toEqual([widgets, 'shop/', 'test/', markup, '/registry/secrets/']);
    await tree.getByRole('link', { name: markup }).focus();
    await client.put({ key: `${markup}k`, value: 'x'.repeat(1024 ** 2) });
    await expectText(page.locator('.summary'), `Fastest growing: ${markup}`);
    await expectText(chart.locator('.entry', { hasText: markup }).locator('.value'), '1.05 MB');
    await expect.poll(() => picture(chart), SOON).not.toBe(before);
    await expectText(rows(page, 'Most updated keys'), `${markup}k`);
    expect([(await names())[0], await page.locator(':focus').textContent()]).toEqual([markup, markup]);
    await tree.getByRole('link', { name: 'test/' }).click();
    await expectText(page.getByRole('region', { name: 'Keys' }).getByRole('status'), /^1–10 of 10 /);
  });

  test('every page shows an alarm and a full quota at the top', async () => {
    const page = await open(`${server.clientUrl}/ui/#/usage?prefix=${widgets}shop/`);
    await expectText(page.getByRole('region', { name: 'Prefixes' }).locator('[data-label=Keys]'), '120');
    await client.alarm({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID: 7n });
    for (const name of ['Overview', 'Usage', 'Keys', 'Watch']) {
      await page.getByRole('link', { name, exact: true }).click();
      await expectText(page.getByRole('alert').first(), /^Alarm: NOSPACE on 7\..* Quota full: .*widgets\/$/);
    }
    await client.alarm({ action: 'DEACTIVATE', alarm: 'NOSPACE', memberID: 7n });
    await expectText(page.getByRole('alert').first(), /^Quota full/);
  });

  test('the key browser descends by prefix, and labels encrypted and compressed values', async () => {
    const page = await open(`${server.clientUrl}/ui/#/keys`);
    const listed = (): Promise<string[]> => rows(page, 'Keys').locator('.key').allTextContents();
    await expect.poll(listed, SOON).toEqual([`${markup}1 key`, '/registry/132 keys']);
    await page.getByRole('link', { name: '/registry/' }).click();
    await expect.poll(listed, SOON).toEqual(['/registry/example.com/130 keys', '/registry/secrets/2 keys']);
    await page.getByRole('link', { name: '/registry/secrets/' }).click();
    await page.getByRole('link', { name: '/registry/secrets/shop/' }).click();
    const encrypted = 'Encrypted by the API server (aescbc v1, key1)';
    await expect
      .poll(() => rows(page, 'Keys').locator('.about').allTextContents(), SOON)
      .toEqual([encrypted, 'Compressed (gzip)']);
    await page.getByRole('link', { name: '/shop/db' }).click();
    await expectText(page.getByRole('region', { name: 'Key', exact: true }).locator('.object'), encrypted);
    await page.getByRole('navigation', { name: 'Folders' }).getByRole('link', { name: '/registry/' }).click();
    await expect.poll(() => rows(page, 'Keys').count(), SOON).toBe(2);
    await page.getByLabel('Flat list').check();
    await expectText(page.getByRole('region', { name: 'Keys' }).getByRole('status'), /^1–50 of 132 at revision/);
  });
});

describe('the dashboard', () => {
  test('is not served unless it is enabled', async () => {
    const server = await startQuorate({ readyTimeoutMs });
    try {
      for (const path of ['/ui', '/ui/', '/ui/app.js', '/ui/api/cluster']) {
        expect(await http(server.clientUrl + path)).toMatchObject({ status: 404 });
      }
    } finally {
      await server.stop();
    }
  });

  test.skipIf(lacks(BROWSER))(
    'without the gRPC gateway, shows members on client and metrics URLs, and its Keys page asks for --enable-grpc-gateway',
    async () => {
      const metrics = `http://127.0.0.1:${await freePort()}`;
      const flags = ['--enable-ui', '--enable-grpc-gateway=false', `--listen-metrics-urls=${metrics}`];
      const server = await startQuorate({ flags, readyTimeoutMs });
      try {
        for (const base of [metrics, server.clientUrl]) {
          const page = await open(`${base}/ui/`);
          await expect.poll(() => rows(page, 'Members').count(), SOON).toBe(1);
          await page.getByRole('link', { name: 'Keys' }).click();
          await expectText(page.locator('.notice'), '--enable-grpc-gateway');
        }
      } finally {
        await leavePages();
        await server.stop();
      }
    },
  );
});
