/** A Kind cluster with two workers, on three members with mutual TLS. The user's own kubeconfig stays untouched. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseDocument } from 'yaml';
import type { Report } from '#tools/doctor/checks.ts';
import { memberNames, templateFile } from '../../../scripts/kind/plan.ts';
import { docker, eventually, REPO, run } from '../../kind/support/commands.ts';
import type { Options } from './options.ts';

const KIND_DIR = join(REPO, '.cache/kind');
const PKI = '/etc/quorate/pki';
const COMPARISON_MS = 60_000;

export class Cluster {
  readonly name: string;
  readonly members: readonly string[];
  readonly kubeconfig: string;
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
    this.name = `conformance-${options.target}`;
    this.members = memberNames({ name: this.name, size: 3 });
    this.kubeconfig = join(KIND_DIR, `${this.name}.kubeconfig`);
  }

  async create(): Promise<void> {
    const { nodeImage, substitutes } = this.#options;
    const config = parseDocument(readFileSync(join(REPO, templateFile({ tls: true })), 'utf8'));
    for (let i = 0; i < 2; i++) config.addIn(['nodes'], { role: 'worker' });
    // Since Kubernetes 1.35, the kubelet refuses a machine with cgroup v1 by default.
    config.addIn(['kubeadmConfigPatches'], 'kind: KubeletConfiguration\nfailCgroupV1: false\n');
    const file = join(KIND_DIR, `${this.name}.yaml`);
    mkdirSync(KIND_DIR, { recursive: true });
    writeFileSync(file, config.toString());
    const images = ['--image', await this.#image(), ...(nodeImage ? ['--node-image', nodeImage] : [])];
    await this.#run('scripts/kind-up', '--members', '3', '--tls', '--config', file, ...images);
    if (substitutes !== undefined) await this.#run('kind', 'load', 'image-archive', substitutes);
  }

  async imageId(): Promise<string> {
    return (await docker('inspect', '--format={{.Image}}', this.members[0]!)).replace('sha256:', '').slice(0, 12);
  }

  async remove(): Promise<void> {
    await this.#run('scripts/kind-down');
  }

  /** Resolves to the evidence, and rejects unless all members have one hash. */
  async compareHashes(): Promise<string> {
    const [first] = this.members as [string];
    const access = [
      `--endpoints=https://${first}:2379`,
      `--cacert=${PKI}/ca.crt`,
      `--cert=${PKI}/peer.crt`,
      `--key=${PKI}/peer.key`,
    ];
    // Doctor's exit status also covers its other checks.
    const command = [
      '-c',
      '"$@" || true',
      'sh',
      'docker',
      'exec',
      first,
      'quorate',
      'doctor',
      '--deep',
      '-wjson',
      ...access,
    ];
    const { status, findings } = await eventually(async () => {
      const data = (JSON.parse(await run('sh', command)) as Report).checks.find(({ name }) => name === 'data')!;
      // A compaction may come between two members' hashes.
      if (data.status === 'unknown') throw new Error(`the hashes cannot be compared: ${data.findings[0]?.evidence}`);
      return data;
    }, COMPARISON_MS);
    const [{ members, evidence }] = findings as [(typeof findings)[number]];
    if (status !== 'ok' || members.length !== this.members.length)
      throw new Error(`${members.join(', ')}: ${evidence}`);
    return `all members have ${evidence}`;
  }

  /** The control runs etcd in quorate's image, whose commands probe and compare the members. */
  async #image(): Promise<string> {
    const { target, image = 'quorate:conformance', etcdImage } = this.#options;
    if (this.#options.image === undefined) await run('bash', ['scripts/docker/build-image.sh', image]);
    if (target === 'quorate') return image;
    const tag = 'quorate:conformance-etcd';
    const dockerfile = `FROM ${image}\nCOPY --from=${etcdImage} /usr/local/bin/etcd /control/etcd\nENTRYPOINT ["/control/etcd"]\n`;
    await run('docker', ['build', '--quiet', '--tag', tag, '-'], dockerfile);
    console.log((await docker('run', '--rm', tag, '--version')).split('\n')[0]);
    return tag;
  }

  #run(...command: string[]): Promise<string> {
    return run('env', [`KUBECONFIG=${this.kubeconfig}`, ...command, '--name', this.name]);
  }
}
