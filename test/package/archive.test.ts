/**
 * Tests the archives of `npm run release`: the native one without an installed Node, and the arm64 one under Debian's
 * qemu-user. Each is killed and restarted. Only `npm run package:test` runs these tests.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { appendFileSync, copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import nodeOptions from '../../scripts/node-options.json' with { type: 'json' };
import { freePort } from '../support/free-port.ts';
import { lacks, need, optional } from '../support/needs.ts';
import { etcdToolPath } from '../support/real-etcd.ts';
import { tempDir } from '../support/temp-dir.ts';
import { IS_FULL_LENGTH } from '../support/test-length.ts';
import { expectCompleteSbom } from './sbom.ts';
import { canSimulateMachines } from './tutorial-machine.ts';
import { followTutorial } from './tutorial.ts';

const REPO = join(import.meta.dirname, '../..');
const ARM_LIBRARIES = '/usr/aarch64-linux-gnu';
/** Under emulation, a start takes tens of seconds on a busy machine. */
const TIMEOUT_MS = 300_000;

const emulator = ['/usr/bin/qemu-aarch64', '-L', ARM_LIBRARIES];
const EMULATOR = need("Debian's qemu-user, libc6-arm64-cross and libstdc++6-arm64-cross", () =>
  emulator.every((path) => path === '-L' || existsSync(path)),
);
const FULL_LENGTH = optional(need('TEST_LENGTH=full', () => IS_FULL_LENGTH));

const run = promisify(execFile);
const { version } = JSON.parse(readFileSync(join(REPO, 'package.json'), 'utf8')) as { version: string };

describe('the release archive', { timeout: TIMEOUT_MS }, () => {
  const work = tempDir('quorate-archive-', afterAll);
  const processors = !lacks(EMULATOR) ? [...new Set([process.arch, 'arm64'])] : [process.arch];

  beforeAll(async () => {
    await run(process.execPath, [join(REPO, 'scripts/release.ts'), ...processors], { cwd: REPO });
    for (const arch of processors) {
      await run('tar', ['-xzf', join(REPO, `dist/quorate-${version}-linux-${arch}.tar.gz`), '-C', work]);
    }
  }, TIMEOUT_MS);

  test('has a checksum file that `sha256sum -c` accepts for a copy, until that copy changes', async () => {
    const cwd = mkdtempSync(join(work, 'download-'));
    const archives = processors.map((arch) => `quorate-${version}-linux-${arch}.tar.gz`);
    for (const file of [...archives, 'SHA256SUMS']) copyFileSync(join(REPO, 'dist', file), join(cwd, file));
    const check = () =>
      run('sha256sum', ['--strict', '-c', 'SHA256SUMS'], { cwd, env: { ...process.env, LC_ALL: 'C' } });
    expect((await check()).stdout).toBe(archives.map((file) => `${file}: OK\n`).join(''));

    appendFileSync(join(cwd, archives[0]!), 'x');
    await expect(check()).rejects.toThrow('1 computed checksum did NOT match');
  });

  test.each(processors)('for %s has an SBOM and the licences of all that it contains', (arch) => {
    const lib = join(work, `quorate-${version}-linux-${arch}/lib`);
    const components = expectCompleteSbom(lib);
    const node = components.find(({ name }) => name === 'node');
    expect(readFileSync(join(lib, 'node')).includes(`release/v${node?.version}/`)).toBe(true);
    expect(readFileSync(join(lib, 'node.licence.txt'), 'utf8')).toContain('OpenSSL');
    const libatomic = components.find(({ name }) => name.startsWith('libatomic')) ?? expect.fail();
    const licence = readFileSync(join(lib, 'node-libraries/usr/share/doc', libatomic.name, 'copyright'), 'utf8');
    expect(licence).toContain('GCC RUNTIME LIBRARY EXCEPTION');
  });

  test.skipIf(lacks(FULL_LENGTH))(
    'is the same when built later, with another folder, umask, environment and stderr; a Node with a wrong hash is refused',
    async () => {
      const cwd = mkdtempSync(join(REPO, '.cache/rebuild-'));
      onTestFinished(() => rmSync(cwd, { recursive: true }));
      const copy = 'git ls-files -zco --exclude-standard | xargs -0 cp --parents -t "$1" && cp -al node_modules "$1"';
      await run('sh', ['-c', `umask 077; ${copy}`, 'sh', cwd], { cwd: REPO });
      const release = () =>
        run(
          'sh',
          [
            '-c',
            'umask 077; FORCE_COLOR=0 npm_config_fetch_retries=0 "$0" scripts/release.ts "$1" 2>log || { cat log >&2; exit 1; }',
            process.execPath,
            process.arch,
          ],
          { cwd },
        );
      await release();
      const sums = (dir: string): string[] => readFileSync(join(dir, 'dist/SHA256SUMS'), 'utf8').split('\n');
      expect(sums(cwd)[0]).toBe(sums(REPO)[0]);

      const lock = join(cwd, 'scripts/node/package-lock.json');
      const hash = new RegExp(`("node_modules/node-linux-${process.arch}": [^}]*sha512-).{8}`);
      writeFileSync(lock, readFileSync(lock, 'utf8').replace(hash, '$1AAAAAAAA'));
      await expect(release()).rejects.toThrow('EINTEGRITY');
    },
  );

  test('logs the source file and line of a crash', async () => {
    const preload = join(work, 'break-clock.cjs');
    const failOnce = 'performance.now = () => { delete performance.now; throw new TypeError("planted"); }';
    writeFileSync(preload, `process.on('SIGWINCH', () => { ${failOnce}; });`);
    const server = spawn(join(work, `quorate-${version}-linux-${process.arch}/quorate`), (await newMember()).flags, {
      env: { NODE_OPTIONS: `--require=${preload}` },
    });
    onTestFinished(() => void server.kill('SIGKILL'));
    await serves(server);
    // A task may catch the first error.
    const signals = setInterval(() => server.kill('SIGWINCH'), 100);
    onTestFinished(() => clearInterval(signals));
    const log = await text(server.stderr);
    const [, file = '', line] = /in source files.*?\((src\/[^:]+):(\d+)/.exec(log) ?? expect.fail(log);
    expect(readFileSync(join(REPO, file), 'utf8').split('\n')[Number(line) - 1]).toContain('performance.now()');
  });

  test('contains the README that the systemd unit refers to', () => {
    const readme = readFileSync(join(work, `quorate-${version}-linux-${process.arch}/README.md`), 'utf8');
    expect(readme).toBe(readFileSync(join(REPO, 'README.md'), 'utf8'));
  });

  test.skipIf(lacks(need('root and mount namespaces', canSimulateMachines)))(
    'contains a tutorial whose commands work, from empty machines to a restored cluster',
    async () => {
      await expect(
        followTutorial(join(REPO, `dist/quorate-${version}-linux-${process.arch}.tar.gz`)),
      ).resolves.toBeUndefined();
    },
  );

  test('runs without an installed Node, and keeps acknowledged writes after SIGKILL', async () => {
    const program = join(work, `quorate-${version}-linux-${process.arch}/quorate`);
    const output = await run(program, ['--version'], { env: { PATH: '/nowhere' } });
    expect(output.stdout).toContain(`quorate Version: ${version}\n`);
    await expectSurvivesKills([program], { PATH: '/nowhere' });
  });

  test('uses its own libatomic, which minimal systems lack, also behind a link and in a folder with a colon', async () => {
    const cwd = mkdtempSync(join(work, 'a:b-'));
    await run('cp', ['-al', join(work, `quorate-${version}-linux-${process.arch}`), 'release'], { cwd });
    await run('ln', ['-s', 'release/quorate'], { cwd });
    const server = spawn('./quorate', (await newMember()).flags, { cwd, env: { PATH: '/usr/bin' } });
    onTestFinished(() => void server.kill('SIGKILL'));
    await serves(server);
    const [library] = /\S*libatomic\S*/.exec(readFileSync(`/proc/${server.pid}/maps`, 'utf8')) ?? [];
    expect(library).toBe(join(cwd, 'release/lib/node-libraries/libatomic.so.1'));
  });

  test.skipIf(lacks(EMULATOR))('runs on emulated arm64, and keeps acknowledged writes after SIGKILL', async () => {
    const lib = join(work, `quorate-${version}-linux-arm64/lib`);
    const command = [...emulator, join(lib, 'node'), ...nodeOptions, join(lib, 'quorate.mjs')];
    const output = await run(command[0] ?? '', [...command.slice(1), '--version']);
    expect(output.stdout).toContain('Node OS/Arch: linux/arm64\n');
    // The emulator cannot map the default amount of address space.
    await expectSurvivesKills(command, { QUORATE_MAP_GIB: '8' });
  });

  async function newMember(): Promise<{ url: string; flags: string[] }> {
    const url = `http://127.0.0.1:${await freePort()}`;
    const peerUrl = `http://127.0.0.1:${await freePort()}`;
    const flags = [
      `--data-dir=${mkdtempSync(join(work, 'data-'))}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peerUrl}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=default=${peerUrl}`,
    ];
    return { url, flags };
  }

  async function expectSurvivesKills(command: readonly string[], env: NodeJS.ProcessEnv): Promise<void> {
    const { url, flags } = await newMember();
    const etcdctl = async (...words: string[]): Promise<string> =>
      (await run(etcdToolPath('etcdctl'), [`--endpoints=${url}`, '--command-timeout=60s', ...words])).stdout;
    const [file = '', ...args] = [...command, ...flags];
    for (const round of ['1', '2', '3']) {
      const server = spawn(file, args, { env, stdio: ['ignore', 'ignore', 'pipe'] });
      const ended = new Promise((resolve) => server.once('close', resolve));
      try {
        await serves(server);
        if (round !== '1') expect(await etcdctl('get', 'round', '--print-value-only')).toBe(`${Number(round) - 1}\n`);
        expect(await etcdctl('put', 'round', round)).toBe('OK\n');
      } finally {
        server.kill('SIGKILL');
        await ended;
      }
    }
  }
});

function serves(server: ChildProcess): Promise<void> {
  let output = '';
  return new Promise((resolve, reject) => {
    server.stderr?.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      if (output.includes('ready to serve client requests')) resolve();
    });
    server.once('error', reject);
    server.once('exit', (code, signal) => reject(new Error(`exited with ${code ?? signal}: ${output.slice(-2000)}`)));
  });
}
