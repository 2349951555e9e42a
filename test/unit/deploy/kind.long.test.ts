/** What scripts/kind-up would pass to Docker and Kind, and the certificates that it creates. */
import { spawnSync } from 'node:child_process';
import { X509Certificate, randomInt } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { ensurePki } from '../../../scripts/kind/pki.ts';
import {
  apiServerPki,
  kindConfig,
  type KindPlan,
  memberFlags,
  memberNames,
  memberPki,
  runArguments,
  templateFile,
} from '../../../scripts/kind/plan.ts';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { tempDir } from '../../support/temp-dir.ts';

const REPO = join(import.meta.dirname, '../../..');
const dir = tempDir('quorate-kind-', afterAll);

function plan(more: Partial<KindPlan> = {}): KindPlan {
  return { name: 'quorate', size: 1, tls: false, dir, network: 'kind', image: 'quorate', ...more };
}

function template(one: KindPlan): string {
  return readFileSync(join(REPO, templateFile(one)), 'utf8');
}

interface KindConfig {
  readonly name: string;
  readonly nodes: readonly {
    extraMounts?: readonly { hostPath: string; containerPath: string; readOnly: boolean }[];
  }[];
  readonly kubeadmConfigPatches: readonly string[];
}

interface ExternalEtcd {
  readonly endpoints: readonly string[];
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
}

function external(config: KindConfig): ExternalEtcd {
  expect(config.kubeadmConfigPatches).toHaveLength(1);
  const patch = parse(config.kubeadmConfigPatches[0] ?? '') as { kind: string; etcd: { external: ExternalEtcd } };
  expect(patch.kind).toBe('ClusterConfiguration');
  return patch.etcd.external;
}

describe('the configuration for Kind', () => {
  test.each([false, true])('for one member equals the template in the repository (TLS: %j)', (tls) => {
    const one = plan({ tls, dir: '.cache/kind/quorate' });
    expect(parse(kindConfig(one, template(one)))).toEqual(parse(template(one)));
  });

  test('for three members lists all their endpoints', () => {
    const three = plan({ name: 'three', size: 3 });
    const config = parse(kindConfig(three, template(three))) as KindConfig;
    expect(config.name).toBe('three');
    expect(external(config).endpoints).toEqual([1, 2, 3].map((i) => `http://three-etcd-${i}:2379`));
  });

  test("keeps the user's other patches and nodes", () => {
    const own = parse(template(plan())) as { nodes: object[]; kubeadmConfigPatches: string[] };
    own.nodes.push({ role: 'worker' });
    own.kubeadmConfigPatches.push('kind: KubeletConfiguration\nmaxPods: 5\n');
    expect(parse(kindConfig(plan(), JSON.stringify(own)))).toEqual(own);
  });

  test.each([
    { one: plan(), text: 'kind: Cluster' },
    { one: plan(), text: template(plan({ tls: true })) },
    { one: plan({ tls: true }), text: template(plan()) },
  ])('is refused if the API server could not reach the members with it (%#)', ({ one, text }) => {
    expect(() => kindConfig(one, text)).toThrow(`must set etcd.external as ${templateFile(one)} does`);
  });

  test('with TLS mounts the certificate files that kubeadm is configured with', async () => {
    const secure = plan({ name: 'secure', tls: true, dir: join(dir, 'mounts') });
    await ensurePki(secure);
    const config = parse(kindConfig(secure, template(secure))) as KindConfig;
    const { endpoints, caFile, certFile, keyFile } = external(config);
    expect(endpoints).toEqual(['https://secure-etcd-1:2379']);
    const mounts = config.nodes[0]?.extraMounts ?? [];
    expect(mounts.map(({ containerPath }) => containerPath)).toEqual([caFile, certFile, keyFile]);
    for (const { hostPath, readOnly } of mounts) {
      expect(statSync(hostPath).isFile()).toBe(true);
      expect(readOnly).toBe(true);
    }
  });
});

/** Runs "up" with stubs that record their arguments, and returns those. With `exists`, they report a cluster without TLS. */
function callsOfUp(options: readonly string[], exists = false): string {
  const bin = mkdtempSync(join(dir, 'bin-'));
  const calls = join(bin, 'calls');
  const name = `kind-unit-${randomInt(1_000_000)}`;
  const responses = exists
    ? `'get clusters') echo ${name} ;; cp*) echo http://${name}-etcd-1:2379 ;; container*) echo '{"Image":"quorate"}' ;;`
    : 'container*) exit 1 ;;';
  for (const program of ['docker', 'kind', 'kubectl']) {
    const script = `#!/bin/sh\necho "${program} $*" >>"${calls}"\ncase "$*" in ${responses} esac\n`;
    writeFileSync(join(bin, program), script, { mode: 0o755 });
  }
  try {
    const args = [join(REPO, 'scripts/kind/main.ts'), 'up', '--name', name, ...options];
    const env = { ...process.env, PATH: `${bin}:${process.env['PATH'] ?? ''}` };
    const { status, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' });
    if (status !== 0) throw new Error(stderr);
    return readFileSync(calls, 'utf8');
  } finally {
    rmSync(join(REPO, '.cache/kind', name), { recursive: true, force: true });
  }
}

test.each([
  { options: [], builds: true, tls: true },
  { options: ['--image', 'quorate', '--no-tls'], builds: false, tls: false },
])('"up" with the options $options builds the image: $builds, and uses TLS: $tls', ({ options, builds, tls }) => {
  const calls = callsOfUp(options);
  expect(calls.includes('docker build ')).toBe(builds);
  expect(calls).toContain(`--listen-client-urls=${tls ? 'https' : 'http'}:`);
});

test('"up" resumes an existing cluster without TLS, unless it is asked for TLS', () => {
  expect(callsOfUp(['--image', 'quorate'], true)).toMatch(/docker start \S+-etcd-1/);
  expect(() => callsOfUp(['--image', 'quorate', '--tls'], true)).toThrow('created with --members 1 --no-tls');
});

describe('a member for Kind', () => {
  test.each([plan(), plan({ size: 3 }), plan({ size: 3, tls: true })])(
    'gets flags that the server accepts without a warning ($size members, TLS: $tls)',
    (one) => {
      for (const member of memberNames(one)) {
        const command = parseCommandLine(memberFlags(one, member), {}, () => '');
        if (command.kind !== 'run') throw new Error(JSON.stringify(command));
        expect(command.warnings).toEqual([]);
        expect(command.config.initialCluster).toHaveLength(one.size);
        expect(command.config.clientTls?.requiresCertificate ?? false).toBe(one.tls);
        expect(command.config.peerTls?.requiresCertificate ?? false).toBe(one.tls);
      }
    },
  );

  test("runs on Kind's network, with its own volume", () => {
    const args = runArguments(plan({ network: 'elsewhere' }), 'quorate-etcd-1');
    expect(args.slice(0, args.indexOf('quorate'))).toEqual([
      ...'run --detach --name quorate-etcd-1 --network elsewhere --restart unless-stopped'.split(' '),
      '--volume',
      'quorate-etcd-1:/var/lib/quorate',
    ]);
  });
});

describe('certificates', () => {
  const three = plan({ size: 3, tls: true, dir: join(dir, 'certificates') });
  const read = (folder: string, name: string): X509Certificate =>
    new X509Certificate(readFileSync(join(folder, `${name}.crt`)));

  test('are issued by one CA, each for its own member only', async () => {
    await ensurePki(three);
    const ca = read(apiServerPki(three), 'ca');
    for (const member of memberNames(three)) {
      const folder = memberPki(three, member);
      expect(read(folder, 'ca').fingerprint256).toBe(ca.fingerprint256);
      for (const name of ['server', 'peer']) {
        const certificate = read(folder, name);
        expect(certificate.verify(ca.publicKey)).toBe(true);
        expect(certificate.subjectAltName).toBe(`DNS:${member}, DNS:localhost, IP Address:127.0.0.1`);
        expect(certificate.ca).toBe(false);
        expect(statSync(join(folder, `${name}.key`)).mode & 0o777).toBe(0o600);
      }
      expect(statSync(folder).mode & 0o777).toBe(0o700);
    }
    const client = read(apiServerPki(three), 'client');
    expect(client.verify(ca.publicKey)).toBe(true);
    expect(client.subject).toBe('CN=kube-apiserver-etcd-client');
    expect(client.keyUsage).toEqual(['1.3.6.1.5.5.7.3.2']);
  });

  test('are kept if they already exist', async () => {
    const before = read(apiServerPki(three), 'client').fingerprint256;
    await ensurePki(three);
    expect(read(apiServerPki(three), 'client').fingerprint256).toBe(before);
  });
});
