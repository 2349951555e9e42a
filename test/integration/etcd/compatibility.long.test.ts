/** Checks the tables behind docs/compatibility.md against running quorate and etcd servers. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { HTTP_PATHS, type Listener, type PathProbe } from '../../../scripts/compatibility/http-paths.ts';
import { RPCS, STRAY_REMARKS } from '../../../scripts/compatibility/rpcs.ts';
import {
  ETCDCTL_COMMANDS,
  ETCDUTL_COMMANDS,
  ETCD_SUBCOMMANDS,
  type ToolCommand,
} from '../../../scripts/compatibility/tool-commands.ts';
import { runSubcommand } from '#tools/cli/run-subcommand.ts';
import { samplesOf } from '../../support/exposition.ts';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { scrape } from '../../support/metrics.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { etcdIsAtLeast, etcdSeries, etcdToolPath, type EtcdTool, startEtcd } from '../../support/real-etcd.ts';
import type { ServerProcess } from '../../support/server-process.ts';

describe.skipIf(lacks(ETCD))('the compatibility tables match quorate and etcd', () => {
  const servers: { server: ServerProcess; metricsPort: number }[] = [];

  beforeAll(async () => {
    const start = async (begin: typeof startEtcd): Promise<(typeof servers)[number]> => {
      const metricsPort = await freePort();
      const flags = [`--listen-metrics-urls=http://127.0.0.1:${metricsPort}`, '--enable-pprof'];
      return { server: await begin({ flags }), metricsPort };
    };
    servers.push(...(await Promise.all([start(startEtcd), start(startQuorate)])));
  });
  afterAll(() => Promise.all(servers.map(({ server }) => server.stop())));

  it.for(['client', 'metrics', 'peer'] as const)('HTTP paths on %s URLs respond as listed', async (on) => {
    const probes = HTTP_PATHS.filter(({ listener }) => listener === on);
    const found = await Promise.all(
      probes.map(async (probe) => {
        const [etcd, own] = await Promise.all(servers.map((server) => statusOf(server, probe)));
        return { probe: `${probe.method} ${probe.path}`, etcd, own };
      }),
    );
    const expected = probes.map(({ method, path, status, own = status }) => ({
      probe: `${method} ${path}`,
      etcd: etcdStatus(status),
      own,
    }));
    expect(found.filter(({ probe }) => !isProfile(probe))).toEqual(expected.filter(({ probe }) => !isProfile(probe)));
    // One at a time.
    for (const probe of probes.filter(({ path }) => isProfile(path))) {
      expect([probe.path, ...(await Promise.all(servers.map((server) => statusOf(server, probe))))]).toEqual([
        probe.path,
        etcdStatus(probe.status),
        probe.own ?? probe.status,
      ]);
    }
  });

  it('quorate serves the listed RPCs, and etcd has no others', async () => {
    const [etcd, quorate] = await Promise.all(servers.map(({ server }) => methods(server)));
    const served = RPCS.filter(({ status }) => status !== 'not offered').map(({ name }) => name);
    expect(quorate).toEqual(served.sort());
    const listed = new Set(RPCS.map(({ name }) => name));
    expect(etcd?.filter((name) => !listed.has(name))).toEqual([]);
    expect(etcd?.length).toBeGreaterThan(40);
    expect(STRAY_REMARKS).toEqual([]);
  });
});

function isProfile(text: string): boolean {
  return /pprof\/(profile|heap|allocs)\?/.test(text);
}

async function statusOf(
  { server, metricsPort }: { server: ServerProcess; metricsPort: number },
  { listener, method, path, body }: PathProbe,
): Promise<number> {
  const ports: Record<Listener, number> = { client: server.clientPort, metrics: metricsPort, peer: server.peerPort };
  const { status } = await http(`http://127.0.0.1:${ports[listener]}${path}`, { method, ...(body && { body }) });
  return status;
}

/**
 * Every method has a metric series from the start, except that etcd's lock and election methods get one when first
 * called.
 */
async function methods(server: ServerProcess): Promise<string[]> {
  const keys = [...samplesOf(await scrape(server.endpoint)).keys()];
  return keys
    .flatMap((key) => {
      const [, method, service] = /^grpc_server_started_total\{grpc_method="(.*)",grpc_service="(.*)",/.exec(key) ?? [];
      return method === undefined ? [] : [`${service}/${method}`];
    })
    .sort();
}

const TESTS = join(import.meta.dirname, '..');

describe("the table of etcd's tool commands", () => {
  const all = [...ETCDCTL_COMMANDS, ...ETCDUTL_COMMANDS];

  it.for([...all, ...ETCD_SUBCOMMANDS].filter(({ test }) => test !== undefined))(
    'names a test that runs $command',
    ({ command, test }) => {
      const words = command.split(' ').map((word) => `'${word}'`);
      expect(sectionOf(test?.file ?? '', test?.title ?? '')).toMatch(new RegExp(words.join(',\\s*')));
    },
  );

  it.skipIf(lacks(ETCD))('lists every command of etcdctl and etcdutl', () => {
    const ofThisEtcd = ({ since, until }: ToolCommand): boolean =>
      (since === undefined || etcdIsAtLeast(since)) && (until === undefined || etcdSeries() <= until);
    expect(names(ETCDCTL_COMMANDS.filter(ofThisEtcd))).toEqual(etcdctlCommands());
    expect(names(ETCDUTL_COMMANDS.filter(ofThisEtcd))).toEqual(commandsOf('etcdutl'));
  });

  it('names a test for every supported command that contacts a server', () => {
    const untested = all.filter(
      ({ status, test, note }) => status === 'works' && test === undefined && note !== 'Contacts no server.',
    );
    expect(untested).toEqual([]);
  });

  it.for(ETCD_SUBCOMMANDS.map(({ command }) => command))(
    'matches quorate, which reports that `%s` is not offered',
    async (command) => {
      const lines: string[] = [];
      const output = { out: (text: string) => lines.push(text), error: (line: string) => lines.push(line) };
      expect(await runSubcommand([command], output, () => Promise.reject(new Error('not asked for')))).toBe(1);
      expect(lines.join('\n')).toContain('not part of quorate');
    },
  );
});

describe('the table of RPCs', () => {
  it('lists only RPCs that some test calls', () => {
    const folders = ['../conformance/api', '../conformance/rpc-transport', '../support', '.'];
    const sources = folders.flatMap((folder) => {
      const files = readdirSync(join(TESTS, folder), { recursive: true, encoding: 'utf8' }).filter((file) =>
        file.endsWith('.ts'),
      );
      return files.map((file) => readFileSync(join(TESTS, folder, file), 'utf8'));
    });
    const text = sources.join('\n').toLowerCase();
    const offered = RPCS.filter(({ status }) => status !== 'not offered').map(({ name }) => name.split('/')[1] ?? '');
    const uncalled = offered.filter((method) => {
      const name = method.toLowerCase();
      return ![`'${name}'`, `.${name}(`, `/${name}'`].some((call) => text.includes(call));
    });
    expect(uncalled).toEqual([]);
  });
});

function names(commands: readonly ToolCommand[]): string[] {
  return commands.map(({ command }) => command).sort();
}

/** Debian builds etcd with an older release of Go, which redirects with status 301. */
function etcdStatus(status: number): number {
  return status === 307 && !etcdIsAtLeast('3.6') ? 301 : status;
}

/** The source of a test, up to the next test. */
function sectionOf(file: string, title: string): string {
  const text = readFileSync(join(TESTS, file), 'utf8');
  const starts = [...text.matchAll(/^ *(?:same|it)\(/gm)].map(({ index }) => index);
  const sections = starts.map((start, i) => text.slice(start, starts[i + 1]));
  const found = sections.filter((section) =>
    [`'${title}`, `"${title}`].some((start) => section.slice(0, 200).includes(start)),
  );
  if (found.length !== 1) throw new Error(`${found.length} tests in ${file} begin with: ${title}`);
  return found[0] ?? '';
}

/** Up to 3.6, etcdctl's help lists the commands of all levels. */
function etcdctlCommands(): string[] {
  const help = execFileSync(etcdToolPath('etcdctl'), ['help'], { encoding: 'utf8', env: {} });
  const list = /\nCOMMANDS:\n([\s\S]*?)\n\n/.exec(help)?.[1];
  if (list === undefined) return commandsOf('etcdctl');
  return list
    .split('\n')
    .map((line) => line.trim().split(/\t+/)[0] ?? '')
    .sort();
}

/** Recurses through the help of each level, which lists its commands under one or several headings. */
function commandsOf(tool: EtcdTool, ...group: string[]): string[] {
  const help = execFileSync(etcdToolPath(tool), [...group, '--help'], { encoding: 'utf8', env: {} });
  const lists = [...help.matchAll(/^(?:Available Commands:|[A-Z][a-z-]+(?: [a-z]+)* commands)\n((?: {2}\S.*\n)+)/gm)];
  if (lists.length === 0 || (tool === 'etcdutl' && group[0] === 'completion')) return [group.join(' ')];
  const own = lists
    .flatMap(([, list = '']) => list.trimEnd().split('\n'))
    .map((line) => line.trim().split(/\s+/)[0] ?? '');
  return own.flatMap((name) => (name === 'help' ? ['help'] : commandsOf(tool, ...group, name))).sort();
}
