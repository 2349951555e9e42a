/** Servers inside another program: docs/embedding.md. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Etcd3 } from 'etcd3';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { startServer } from '../../../src/entry/embedded-server.ts';
import { documentedExamples } from '../../package/documented-examples.ts';
import { lacks, need } from '../../support/needs.ts';
import { tempDir } from '../../support/temp-dir.ts';

const REPO = join(import.meta.dirname, '../../..');
const run = promisify(execFile);

async function withClient<T>(hosts: string | string[], body: (client: Etcd3) => PromiseLike<T>): Promise<T> {
  const client = new Etcd3({ hosts });
  try {
    return await body(client);
  } finally {
    client.close();
  }
}

describe('an embedded server', () => {
  test('keeps its keys in the given dataDir across a restart, and passes its log lines to onLog', async () => {
    const dataDir = tempDir('embedding-');
    const lines: string[] = [];
    const first = await startServer({ dataDir, onLog: (line) => lines.push(line) });
    await withClient(first.endpoint, (client) => client.put('a').value('1'));
    await first.stop();
    expect(lines.map((line) => (JSON.parse(line) as { msg: string }).msg)).toContain('ready to serve client requests');
    const second = await startServer({ dataDir });
    expect(await withClient(second.endpoint, (client) => client.get('a').string())).toBe('1');
    await second.stop();
  });

  test('of three members accepts a write while one is stopped, and that member serves it after its restart', async () => {
    const server = await startServer({ members: 3 });
    try {
      const [first, second] = server.members;
      await withClient(server.endpoints as string[], (client) => client.put('a').value('1'));
      await first?.stop();
      await withClient(second?.endpoint ?? '', (client) => client.put('a').value('2'));
      await first?.start();
      expect(await withClient(first?.endpoint ?? '', (client) => client.get('a').string())).toBe('2');
    } finally {
      await server.stop();
    }
  });

  test('logs member IDs in hexadecimal, and a component as the caller', async () => {
    const lines: string[] = [];
    const server = await startServer({
      members: 3,
      flags: { 'log-level': 'debug' },
      onLog: (line) => lines.push(line),
    });
    onTestFinished(() => server.stop());
    const { members } = await withClient(server.endpoint, (client) => client.cluster.memberList({}));
    await server.stop();
    const log = lines.join('\n');
    expect(members).toHaveLength(3);
    for (const { ID } of members) expect(log).not.toContain(ID);
    const entries = lines.map((line) => JSON.parse(line) as { msg: string; caller: string; id?: string });
    const elected = entries.find(({ msg }) => msg === 'became leader');
    expect(elected?.caller).toBe('raft');
    expect(members.map(({ ID }) => BigInt(ID).toString(16))).toContain(elected?.id);
    for (const { caller } of entries) expect(caller).toMatch(/^[a-z-]+$/);
  });

  test.each([
    ['datadir', "use 'dataDir'"],
    ['data-dir', "use 'dataDir'"],
    ['DATA_DIR', "use 'dataDir'"],
    ['dataDri', "use 'dataDir'"],
    ['directory', "use 'dataDir'"],
    ['member', "use 'members'"],
    ['rootPasswordFile', "use flags: { 'root-password-file'"],
  ])('rejects the near miss %s', async (name, advice) => {
    await expect(startServer({ [name]: 'x' })).rejects.toThrow(advice);
  });

  test('warns about an unknown option, and starts', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const options = { host: 'localhost', flags: {} };
    await (await startServer(options)).stop();
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining("unknown option 'host'"), { code: 'QUORATE_UNKNOWN_OPTION' }],
    ]);
  });

  test('that cannot start leaves no temporary directory', async () => {
    const temporary = tempDir('embedding-');
    vi.stubEnv('TMPDIR', temporary);
    try {
      await expect(startServer({ flags: { 'listen-peer-urls': 'http://127.0.0.1:1' } })).rejects.toThrow('itself sets');
      await expect(startServer({ flags: { nonsense: 1 } })).rejects.toThrow('unknown flag');
      expect(readdirSync(temporary)).toEqual([]);
    } finally {
      vi.unstubAllEnvs();
    }
  });

  test('rejects invalid options or a port in use with the reason, and a later server can use the same directory and port', async () => {
    await expect(startServer({ flags: { nonsense: 1 } })).rejects.toThrow('unknown flag --nonsense');
    await expect(startServer({ flags: { name: 'x' } })).rejects.toThrow('startServer itself sets --name');
    await expect(startServer({ members: 0 })).rejects.toThrow('members: 0');
    const other = createServer();
    await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
    const { port } = other.address() as AddressInfo;
    const dataDir = tempDir('embedding-');
    await expect(startServer({ port, dataDir })).rejects.toThrow('EADDRINUSE');
    await new Promise((resolve) => other.close(resolve));
    // The next server can use the same directory and port.
    await (await startServer({ port, dataDir })).stop();
  });
});

const BUILD = need('`npm run build`', () => existsSync(join(REPO, 'dist/quorate.library.cjs')));

describe.skipIf(lacks(BUILD))('the built package, imported by another program,', () => {
  test('leaves no timer, handle, listener or file behind, and lets the process end', async () => {
    const script = `
      const { startServer } = require('quorate');
      const { readdirSync } = require('node:fs');
      const look = () => ({
        resources: process.getActiveResourcesInfo().filter((name) => name !== 'PipeWrap'),
        listeners: process.eventNames().map((name) => [name, process.listenerCount(name)]),
        files: readdirSync(process.env.TMPDIR),
      });
      const before = look();
      const serve = async () => { await (await startServer({ members: 2 })).stop(); };
      // What is being closed gets its turns; the timer itself counts until its callback is over.
      serve().then(() => setTimeout(() => setImmediate(() => {
        process.stdout.write(JSON.stringify([before, look()]));
      }), 100));
    `;
    const temporary = await mkdtemp(join(tmpdir(), 'embedding-'));
    const env = { ...process.env, TMPDIR: temporary };
    const { stdout } = await run(process.execPath, ['-e', script], { cwd: REPO, env, timeout: 60_000 });
    await rm(temporary, { recursive: true });
    const [before, after] = JSON.parse(stdout) as [unknown, unknown];
    expect(after).toEqual(before);
    expect(before).toMatchObject({ resources: [], files: [] });
  });

  test('starts, expires a lease and stops while the timers and clocks are fake', async () => {
    const script = `
      const { startServer } = require('quorate');
      const { request } = require('node:http');
      const { json } = require('node:stream/consumers');
      require('node:test').mock.timers.enable();
      globalThis.performance = { now: () => 0 };
      startServer().then(async ({ endpoint, stop }) => {
        const call = (path, body) => new Promise((resolve) =>
          request(endpoint + '/v3/' + path, { method: 'POST' }, resolve).end(JSON.stringify(body))).then(json);
        await call('lease/grant', { ID: 1, TTL: 1 });
        await call('kv/put', { key: 'aw==', lease: 1 });
        let range;
        do range = await call('kv/range', { key: 'aw==' }); while (range.kvs);
        await stop();
        process.stdout.write(range.header.revision);
      });
    `;
    expect((await run(process.execPath, ['-e', script], { cwd: REPO, timeout: 60_000 })).stdout).toBe('3');
  });

  test.each(['threads', 'forks'])('the documented example runs in the %s of vitest', async (pool) => {
    // Below the repository, so that the packages are found.
    const dir = join(REPO, '.cache', `example-${process.pid}-${pool}`);
    mkdirSync(dir, { recursive: true });
    try {
      for (const [name, text] of documentedExamples()) writeFileSync(join(dir, name), text);
      expect(readdirSync(dir).sort()).toEqual(['node-test.test.mjs', 'vitest.test.mjs']);
      const vitest = join(REPO, 'node_modules/vitest/vitest.mjs');
      const args = [vitest, 'run', '--root', dir, `--pool=${pool}`, '--no-color', 'vitest.test.mjs'];
      const { stdout } = await run(process.execPath, args, { cwd: dir });
      expect(stdout).toMatch(/1 passed/);
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  });
});
