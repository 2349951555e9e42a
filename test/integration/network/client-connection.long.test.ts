/** A table of connection settings. Each row must work for both quorate's commands and etcdctl, or for neither. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Connection } from '#tools/cli/client/connection.ts';
import { connectionSettings } from '#tools/cli/client/options.ts';
import { encodeRangeRequest } from '#core/gen/rpc.ts';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { CertificateFolder } from '../../support/certificates.ts';
import { etcdctl, type ToolResult } from '../../support/etcdctl.ts';
import { freePort } from '../../support/free-port.ts';
import { ETCD, lacks, LINUX } from '../../support/needs.ts';
import { quorateCommand, startQuorate } from '../../support/quorate-process.ts';
import { etcdToolPath, startEtcd } from '../../support/real-etcd.ts';
import type { ServerProcess } from '../../support/server-process.ts';

vi.setConfig({ testTimeout: 60_000, hookTimeout: 120_000, maxConcurrency: 3 });
withBundleForFile();

/** Shell-like lines: variables, then flags. GET stands for the command, and `<word` for a line on stdin. */
const WORKING = [
  '--endpoints {plain} GET',
  'GET --endpoints=http://{plain}/ --command-timeout 30s --keepalive-time 2s --keepalive-timeout 6s --debug=0',
  'ETCDCTL_ENDPOINTS={closed},{plain} GET --dial-timeout 0',
  'GET --endpoints {plain} --endpoints {closed}',
  'GET --endpoints {silent},{plain}',
  'GET --endpoints unix://localhost:1',
  'GET --endpoints unix://{dir}/localhost:1',
  'GET --endpoints unixs://localhost:2 --cacert {ca} {pair}',
  'GET --endpoints http://{plain} --cacert {ca} {pair}',
  'GET --endpoints {tls} --cacert {ca} {pair}',
  'ETCDCTL_CACERT={ca} ETCDCTL_CERT={cert} ETCDCTL_KEY={key} GET --endpoints https://{etcd}',
  'SSL_CERT_FILE={ca} GET --endpoints https://{tls} {pair}',
  'ETCDCTL_INSECURE_SKIP_TLS_VERIFY=1 GET --endpoints {tls} {pair}',
  '--insecure-transport=f --insecure-skip-tls-verify=T GET --endpoints {tls} {pair}',
  'https_proxy=http://{closed} GET --endpoints localhost:{plainPort}',
  // 0.0.0.0 is this machine, but unlike loopback it is not exempt from the proxy.
  'http_proxy=http://{closed} GET --endpoints 0.0.0.0:{plainPort}',
  'HTTPS_PROXY=http://{closed} NO_PROXY=0.0.0.0/8 GET --endpoints 0.0.0.0:{plainPort}',
  'HTTPS_PROXY=http://me:p%40ss@{proxy} GET --endpoints 0.0.0.0:{closedPort} --cacert {ca} {pair}',
  '--user usage --password undo GET --endpoints {plain}',
  'GET --endpoints {closed},{auth} --user root:-se:cret',
  'GET --endpoints {auth} --user root --password -se:cret',
  'ETCDCTL_USER=system:admin ETCDCTL_PASSWORD=other GET --endpoints {auth}',
  'GET --endpoints {auth} --user root <-se:cret',
];

const FAILING: readonly (readonly [string, RegExp])[] = [
  [
    'GET --endpoints {closed},{silent},unix://none',
    /connection refused.*\n.*no response.*\n.*socket file does not exist/,
  ],
  ['GET --endpoints {tls},{etcd}', /expects TLS.*\n.*expects TLS/],
  ['GET --endpoints https://{plain}', /does not use TLS/],
  ['GET --endpoints {tls},{etcd} --cacert {ca}', /requires a client certificate.*\n.*requires a client certificate/],
  ['GET --endpoints {tls},{etcd} --cacert {ca} {otherPair}', /rejected the client cert.*\n.*rejected the client cert/],
  ['GET --endpoints {tls} --cacert {otherCa} {pair}', /unknown CA/],
  ['GET --endpoints {unnamed} --cacert {ca} {pair}', /for another name .*127\.0\.0\.1/],
  ['GET --endpoints {tls} --cacert none.crt', /cannot read --cacert/],
  ['GET --endpoints {tls} --cert {cert}', /--cert and --key must be given together/],
  ['HTTPS_PROXY=http://{proxy} GET --endpoints 0.0.0.0:{plainPort}', /the proxy .* did not open a tunnel/],
  ['GET --endpoints {auth} --user root:wrong', /authentication failed/],
  ['GET --endpoints {auth} --user root', /needs a password/],
  ['GET --endpoints ftp://{plain}', /invalid endpoint/],
];

describe.skipIf(lacks(ETCD, LINUX))('connection settings', () => {
  const folder = new CertificateFolder();
  const values: Record<string, string | number> = { dir: folder.dir };
  const members: ServerProcess[] = [];
  const listeners: Server[] = [];

  async function listen(server: Server): Promise<string> {
    listeners.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  async function member(starting: Promise<ServerProcess>): Promise<string> {
    members.push(await starting);
    return (await starting).endpoint;
  }

  /** Sends every tunnel to one port, so that a connection that bypasses the proxy fails. */
  function proxyTo(port: number): Server {
    return createHttpServer().on('connect', ({ headers }, socket) => {
      socket.on('error', () => {});
      if (headers['proxy-authorization'] !== `Basic ${btoa('me:p@ss')}`)
        return void socket.end('HTTP/1.1 407 No\r\n\r\n');
      socket.write('HTTP/1.1 200 OK\r\n\r\n');
      pipeline(socket, connect(port, '127.0.0.1'), socket, () => {});
    });
  }

  async function run(tool: 'etcdctl' | 'quorate', line: string, command?: string): Promise<ToolResult> {
    const words = line
      .replace('GET', command ?? (tool === 'etcdctl' ? 'get k' : 'history k'))
      .replaceAll(/\{(\w+)\}/g, (_, name: string) => String(values[name]))
      .split(' ');
    const variables = words.splice(
      0,
      words.findIndex((word) => !/^\w+=/.test(word)),
    );
    const input = words.at(-1)?.startsWith('<') === true ? `${words.pop()?.slice(1)}\n` : '';
    const env = Object.fromEntries(variables.map((variable) => variable.split('=') as [string, string]));
    const { file, args } = tool === 'etcdctl' ? { file: etcdToolPath(tool), args: [] } : quorateCommand();
    const child = spawn(file, [...args, ...words], { cwd: folder.dir, env: { PATH: process.env['PATH'], ...env } });
    child.stdin.on('error', () => {}).end(input);
    const [out, errors] = await Promise.all([child.stdout.toArray(), child.stderr.toArray(), once(child, 'close')]);
    return { code: child.exitCode, stdout: out.join(''), stderr: errors.join('') };
  }

  beforeAll(async () => {
    const [ca, otherCa] = [await folder.authority('ca'), await folder.authority('other-ca')];
    const own = await ca.issue('own', { hosts: ['127.0.0.1', '0.0.0.0', 'localhost'] });
    const other = await otherCa.issue('other');
    const [plainPort, tlsPort, closedPort] = [await freePort(), await freePort(), await freePort()];
    const [plain, tls, unnamed] = [`127.0.0.1:${plainPort}`, `127.0.0.1:${tlsPort}`, `127.0.0.2:${tlsPort}`];
    const socket = join(folder.dir, 'localhost');
    const flags = [
      `--cert-file=${own.certFile}`,
      `--key-file=${own.keyFile}`,
      `--trusted-ca-file=${ca.caFile}`,
      '--client-cert-auth',
    ];
    const urls = `http://${plain},https://${tls},https://${unnamed},unix://${socket}:1,unixs://${socket}:2`;
    await member(startQuorate({ flags: [...flags, `--listen-client-urls=${urls}`] }));
    Object.assign(
      values,
      { plain, plainPort, tls, unnamed, closedPort },
      {
        closed: `127.0.0.1:${closedPort}`,
        etcd: await member(startEtcd({ flags, isSecure: true })),
        auth: await member(startQuorate({ flags: ['--bcrypt-cost=4'] })),
        silent: await listen(createServer((client) => client.on('error', () => {}).resume())),
        proxy: await listen(proxyTo(tlsPort)),
        ca: ca.caFile,
        otherCa: otherCa.caFile,
        cert: own.certFile,
        key: own.keyFile,
        pair: `--cert ${own.certFile} --key ${own.keyFile}`,
        otherPair: `--cert ${other.certFile} --key ${other.keyFile}`,
      },
    );
    const users = ['add root:-se:cret', 'add system:admin --new-user-password other', 'grant-role system:admin root'];
    for (const line of [
      'put k v --endpoints {plain}',
      'put k v --endpoints {etcd} --cacert {ca} {pair}',
      ...['put k v', ...users.map((each) => `user ${each}`), 'auth enable'].map((each) => `${each} --endpoints {auth}`),
    ]) {
      expect(await run('etcdctl', line), line).toMatchObject({ code: 0 });
    }
  });

  afterAll(async () => {
    for (const server of members) await server.stop();
    for (const server of listeners) server.close();
    folder.remove();
  });

  test.concurrent.each(WORKING)("work for both quorate's commands and etcdctl: %s", async (line) => {
    for (const tool of ['etcdctl', 'quorate'] as const) {
      const { code, stderr } = await run(tool, line);
      expect(code, `${tool}: ${stderr}`).toBe(0);
    }
  });

  test.concurrent.each(FAILING)("fail for both quorate's commands and etcdctl: %s", async (line, cause) => {
    const [theirs, ours] = await Promise.all([run('etcdctl', `${line} --command-timeout 2s`), run('quorate', line)]);
    expect(ours.stderr).toMatch(cause);
    expect([theirs.code, ours.code]).not.toContain(0);
  });

  test.concurrent.each([
    'GET --endpoints http://{tls} --cacert {ca} {pair}',
    'ETCDCTL_ENDPOINTS={closed} GET --endpoints {auth} --user root:-se:cret --password unused',
  ])('work as in earlier releases, unlike in etcdctl: %s', async (line) => {
    expect(await run('quorate', line)).toMatchObject({ code: 0, stderr: '' });
  });

  test.concurrent.each([
    ['usage', ''],
    ['undo', ''],
    ['snapshot --command-timeout 1m save s.db', ''],
    ['usage --hex', 'Warning: --hex has no effect on usage\n'],
    ['usage --user a:b', 'Warning: --user has no effect while authentication is disabled\n'],
    ['health --url http://{plain}', 'Warning: --endpoints has no effect on health, which probes --url\n'],
  ])('may precede the subcommand: %s', async (command, stderr) => {
    expect(await run('quorate', '--endpoints {plain} GET', command)).toMatchObject({ code: 0, stderr });
  });

  test('after a read fails on a member without quorum, the client moves to the next endpoint; `usage` still works on that member', async () => {
    const first = await member(startQuorate());
    const endpoints = [first, String(values['plain'])];
    const connection = await Connection.open(connectionSettings({ endpoints, 'command-timeout': '2s' }, {}));
    onTestFinished(() => connection.close());
    expect(connection.route.endpoint).toBe(first);
    await etcdctl(first, ['member', 'add', 'absent', `--peer-urls=http://${values['closed']}`]);
    const read = (): Promise<unknown> =>
      connection.call('/etcdserverpb.KV/Range', encodeRangeRequest({ key: Buffer.from('k') }));
    await expect(read()).rejects.toThrow(/Deadline exceeded|leader/);
    await read();
    expect(connection.route.endpoint).toBe(values['plain']);
    expect(await run('quorate', `usage --endpoints {closed},${first}`)).toMatchObject({ code: 0 });
  });
});
