/**
 * Installs the packed package into empty directories with each package manager. It then
 * runs the installed command with etcdctl as its client, and an example from docs/embedding.md. A global
 * installation, and one from a git URL, also set up a cluster with `quorate init`.
 *
 * The package managers and Node versions come from the registry, so only `npm run package:test` runs these tests.
 */
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { etcdToolPath } from '../support/real-etcd.ts';
import { freePort, freePorts } from '../support/free-port.ts';
import { documentedExamples } from './documented-examples.ts';
import { expectCompleteSbom } from './sbom.ts';
import { tempDir } from '../support/temp-dir.ts';
import { IS_FULL_LENGTH } from '../support/test-length.ts';

const REPO = join(import.meta.dirname, '../..');
const NODES = { 20: '20.20.2', previous: '26.14.0', oldest: '26.15.0', latest: '26.15.1' } as const;
const SUPPORTED = ['oldest', 'latest'] as const;
const UNSUPPORTED = [20, 'previous'] as const;
const MANAGERS = {
  npm: 'npm@12.2.3',
  pnpm: 'pnpm@12.31.0',
  yarn1: 'yarn@1.22.22',
  yarn4: '@yarnpkg/cli-dist@4.19.0',
} as const;
const INSTALL_MS = 600_000;

type NodeLine = keyof typeof NODES;
type Manager = keyof typeof MANAGERS;

interface InstallMethod {
  readonly manager: Manager;
  readonly options?: readonly string[];
}

const INSTALL_METHODS: Readonly<Record<string, InstallMethod>> = {
  'npm 12': { manager: 'npm' },
  'npm 12 --ignore-scripts': { manager: 'npm', options: ['--ignore-scripts'] },
  'pnpm 12': { manager: 'pnpm' },
  'yarn 1': { manager: 'yarn1' },
  'yarn 4': { manager: 'yarn4' },
};

describe('the npm package', { timeout: INSTALL_MS }, () => {
  const work = tempDir('quorate-package-', (remove) => afterAll(remove, INSTALL_MS));
  const tools = join(work, 'tools');
  let tarball = '';

  beforeAll(async () => {
    mkdirSync(tools);
    writeFileSync(join(tools, 'package.json'), '{}');
    const managers = Object.entries(MANAGERS).map(([name, spec]) => `${name}-tool@npm:${spec}`);
    const nodes = Object.entries(NODES).map(
      ([line, version]) => `node${line}@npm:node-linux-${process.arch}@${version}`,
    );
    await run('npm', ['install', '--ignore-scripts', '--loglevel=error', ...managers, ...nodes], tools, process.env);
    const { stdout } = await run('npm', ['pack', '--ignore-scripts', '--pack-destination', work], REPO, process.env);
    tarball = join(work, stdout.trim().split('\n').at(-1) ?? '');
  }, INSTALL_MS);

  /** An environment whose PATH has that Node version and the package managers, but nothing from this repository. */
  function environment(line: NodeLine): NodeJS.ProcessEnv {
    const { PATH = '', ...rest } = process.env;
    const own = Object.entries(rest).filter(
      ([name]) => !/^(npm_|NODE_|VITEST|QUORATE_|MALLOC_)/i.test(name) || name === 'NODE_EXTRA_CA_CERTS',
    );
    const path = PATH.split(':').filter((dir) => !dir.includes('node_modules'));
    return { ...Object.fromEntries(own), PATH: [join(tools, `node_modules/node${line}/bin`), ...path].join(':') };
  }

  function manage(manager: Manager, args: readonly string[], dir: string, line: NodeLine) {
    const files = { npm: 'bin/npm-cli.js', pnpm: 'bin/pnpm.mjs', yarn1: 'bin/yarn.js', yarn4: 'bin/yarn.js' } as const;
    return run(
      'node',
      [join(tools, 'node_modules', `${manager}-tool`, files[manager]), ...args],
      dir,
      environment(line),
    );
  }

  for (const [at, [name, { manager, options = [] }]] of Object.entries(INSTALL_METHODS).entries()) {
    // CI tries each method and each Node, and the release check every pair.
    for (const line of SUPPORTED.filter((_, each) => IS_FULL_LENGTH || each === at % SUPPORTED.length)) {
      test(`installs with ${name} on Node ${NODES[line]}, serves etcdctl, and runs doctor and the documented embedding example`, async () => {
        const dir = mkdtempSync(join(work, 'user-'));
        writeFileSync(join(dir, 'package.json'), '{ "name": "user", "private": true }');
        const add = manager === 'npm' ? 'install' : 'add';
        const address = manager === 'yarn4' ? `quorate@file:${tarball}` : tarball;
        // Without a lockfile, Yarn Berry treats a directory below another project as part of that project.
        if (manager === 'yarn4') writeFileSync(join(dir, 'yarn.lock'), '');
        await manage(manager, [add, address, ...options], dir, line);
        const link = join(dir, 'node_modules/.bin/quorate');
        // Without node_modules, commands run through the package manager.
        const command = existsSync(link)
          ? [link]
          : ['node', join(tools, 'node_modules/yarn4-tool/bin/yarn.js'), 'run', 'quorate'];
        await serves(command, dir, environment(line));
        const example = documentedExamples().get('node-test.test.mjs') ?? '';
        writeFileSync(join(dir, 'example.test.mjs'), example);
        const runner = existsSync(link) ? [] : [join(tools, 'node_modules/yarn4-tool/bin/yarn.js'), 'node'];
        const { stdout } = await run('node', [...runner, '--test', 'example.test.mjs'], dir, environment(line));
        expect(stdout).toMatch(/pass 1\n/);
        rmSync(dir, { recursive: true, force: true });
      });
    }
  }

  // TLS depends on private fields of Node (ADR 11).
  for (const line of IS_FULL_LENGTH ? SUPPORTED : []) {
    test(`the server passes the TLS tests on Node ${NODES[line]}`, async () => {
      const [, ...args] = JSON.parse(process.env['QUORATE_COMMAND'] ?? '') as string[];
      const command = JSON.stringify([join(tools, `node_modules/node${line}/bin/node`), ...args]);
      const own = Object.entries(process.env).filter(([name]) => !/^(TEST_|VITEST|TARGET$)/.test(name));
      const env = { ...Object.fromEntries(own), QUORATE_COMMAND: command, NO_COLOR: '1' };
      const { stdout } = await run('npm', ['run', '--silent', 'unit', '--', 'test/conformance/tls'], REPO, env);
      expect(stdout).toMatch(/Tests +\d+ passed/);
    });
  }

  test('`npm start` in a fresh clone serves requests, with npm 12', async () => {
    await run('git', ['clone', '--quiet', `file://${REPO}`, join(work, 'clone')], work, process.env);
    const npm = join(tools, 'node_modules/npm-tool/bin/npm-cli.js');
    const env = environment('latest');
    // `npm start` invokes npm again.
    const [node = '', ...others] = (env['PATH'] ?? '').split(':');
    env['PATH'] = [node, join(tools, 'node_modules/.bin'), ...others].join(':');
    await expect(serves(['node', npm, 'start', '--'], join(work, 'clone'), env)).resolves.toBeUndefined();
  });

  test('`npm run compliance` in a fresh clone installs its dependencies, then explains how to get a cluster', async () => {
    const clone = join(work, 'clone-for-compliance');
    await run('git', ['clone', '--quiet', `file://${REPO}`, clone], work, process.env);
    const npm = join(tools, 'node_modules/npm-tool/bin/npm-cli.js');
    const nothing = { KUBECONFIG: '', KUBEBUILDER_ASSETS: '' };
    const env = { ...environment('latest'), ...nothing };
    await expect(run('node', [npm, 'run', 'compliance'], clone, env)).rejects.toThrow('scripts/kind-up');
  });

  test('has an SBOM and the licences of all that it contains', async () => {
    await run('tar', ['-xzf', tarball], work, process.env);
    const addons = expectCompleteSbom(join(work, 'package/dist')).filter(({ scope }) => scope === 'optional');
    expect(addons.map(({ name }) => name)).toContain('@lmdb/lmdb-darwin-arm64');
  });

  test('installs globally with npm 12, and `init` sets up a cluster that serves', async () => {
    const dir = mkdtempSync(join(work, 'user-'));
    await manage('npm', ['install', '--global', `--prefix=${dir}`, tarball], dir, 'latest');
    await expectInitWorks(join(dir, 'bin/quorate'), dir, environment('latest'));
  });

  test('installs from a git URL with npm 12, serves requests, and `init` sets up a cluster', async () => {
    const dir = mkdtempSync(join(work, 'user-'));
    writeFileSync(join(dir, 'package.json'), '{ "name": "user", "private": true }');
    await manage('npm', ['install', '--allow-git=all', `git+file://${REPO}`], dir, 'latest');
    const program = join(dir, 'node_modules/.bin/quorate');
    await serves([program], dir, environment('latest'));
    await expectInitWorks(program, dir, environment('latest'));
  });

  test('reports the required Node version on an older one, installed and in a checkout', async () => {
    const dir = mkdtempSync(join(work, 'user-'));
    writeFileSync(join(dir, 'package.json'), '{ "name": "user", "private": true }');
    await manage('npm', ['install', '--loglevel=error', tarball], dir, 'latest');
    for (const line of UNSUPPORTED) {
      const message = `needs Node 26.15 or newer; this is v${NODES[line]}`;
      await expect(run(join(dir, 'node_modules/.bin/quorate'), ['--version'], dir, environment(line))).rejects.toThrow(
        new RegExp(`failed:\nquorate: ${RegExp.escape(message)}\n$`),
      );
      await expect(run('node', ['scripts/start.mjs'], REPO, environment(line))).rejects.toThrow(
        `quorate: ${message}\n`,
      );
    }
  });
});

async function serves(command: readonly string[], dir: string, env: NodeJS.ProcessEnv): Promise<void> {
  const url = `http://127.0.0.1:${await freePort()}`;
  const peerUrl = `http://127.0.0.1:${await freePort()}`;
  const flags = [
    `--data-dir=${join(dir, 'data')}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=default=${peerUrl}`,
  ];
  const [file = '', ...args] = command;
  await whileServing([...command, ...flags], dir, env, async () => {
    const etcdctl = (...words: string[]) => run(etcdToolPath('etcdctl'), [`--endpoints=${url}`, ...words], dir, env);
    expect((await etcdctl('put', 'greeting', 'hello')).stdout).toBe('OK\n');
    expect((await etcdctl('get', 'greeting')).stdout).toBe('greeting\nhello\n');
    const doctor = spawnSync(file, [...args, 'doctor', `--endpoints=${url}`], { cwd: dir, env, encoding: 'utf8' });
    expect(doctor.stdout, doctor.stderr).toMatch(/^WARNING +backup/m);
    expect(doctor.status, doctor.stdout).toBe(2);
  });
}

/** Starts the member with the command that `init` prints. `--dir` keeps `init` away from /etc and systemd, also as root. */
async function expectInitWorks(program: string, dir: string, env: NodeJS.ProcessEnv): Promise<void> {
  const folder = join(dir, 'cluster');
  const port = await freePorts(3);
  const init = ['init', `--dir=${folder}`, '--name=q1', '--address=127.0.0.1', `--port=${port}`];
  const { stderr } = await run(program, init, dir, env);
  const start = /Start the member, unless it runs: (.+)/.exec(stderr)?.[1] ?? expect.fail(stderr);
  await whileServing(['sh', '-c', start], dir, env, async () => {
    const connection = [
      `--endpoints=https://127.0.0.1:${port}`,
      '--cacert=pki/ca.crt',
      '--cert=pki/client.crt',
      '--key=pki/client.key',
      '--command-timeout=60s',
      '--dial-timeout=60s',
    ];
    const put = await run(etcdToolPath('etcdctl'), [...connection, 'put', 'greeting', 'hello'], folder, env);
    expect(put.stdout).toBe('OK\n');
    const members = await run(program, ['members', `--dir=${folder}`, '--command-timeout=60s'], dir, env);
    expect(members.stdout).toMatch(/^q1 .* leader +ok /m);
  });
}

async function whileServing(
  [file = '', ...args]: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
  body: () => Promise<void>,
): Promise<void> {
  const server = spawn(file, args, { cwd, env, stdio: ['ignore', 'ignore', 'pipe'], detached: true });
  const ended = new Promise((resolve) => server.once('close', resolve));
  try {
    await ready(server);
    await body();
  } finally {
    // The server may be a child of the package manager, so signal the entire process group.
    if (server.pid !== undefined && server.exitCode === null) process.kill(-server.pid, 'SIGTERM');
    await ended;
  }
}

async function ready(server: ChildProcess): Promise<void> {
  let output = '';
  await new Promise<void>((resolve, reject) => {
    server.stderr?.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      if (output.includes('ready to serve client requests')) resolve();
    });
    server.once('exit', (code) => reject(new Error(`exited with status ${code}: ${output}`)));
    server.once('error', reject);
  });
}

async function run(
  file: string,
  args: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
): Promise<{ stdout: string; stderr: string }> {
  try {
    return await promisify(execFile)(file, args, { cwd, env, maxBuffer: 64 * 1024 * 1024 });
  } catch (error) {
    const { stdout = '', stderr = '' } = error as { stdout?: string; stderr?: string };
    throw new Error(`${file} ${args.join(' ')} failed:\n${stdout}${stderr}`.slice(0, 4000), { cause: error });
  }
}
