/** Runs the programs of a Kubernetes control plane on loopback. The port and the keys outlast a restart. */
import { join } from 'node:path';
import { KubeClient } from '../k8s/compliance/kube-client.ts';
import type { Access } from '../k8s/compliance/kubeconfig.ts';
import { type Authority, CertificateFolder, type Issued } from './certificates.ts';
import { freePort } from './free-port.ts';
import { Component } from './plane-component.ts';
import { until } from './until.ts';

/** The administrator's bearer token. */
const TOKEN = 'administrator';
const START_TIMEOUT_MS = 300_000;

export class PlaneLauncher {
  readonly folder: CertificateFolder;
  readonly authority: Authority;
  /** Signs the tokens of service accounts. */
  readonly accounts: Issued;
  readonly access: Access;
  /** The path of the administrator's kubeconfig. */
  readonly kubeconfig: string;
  readonly client: KubeClient;
  readonly #port: number;
  readonly #components = new Map<string, Component>();

  static async create(): Promise<PlaneLauncher> {
    const folder = new CertificateFolder();
    const authority = await folder.authority('control-plane');
    return new PlaneLauncher(folder, authority, await authority.issue('service-accounts'), await freePort());
  }

  private constructor(folder: CertificateFolder, authority: Authority, accounts: Issued, port: number) {
    this.folder = folder;
    this.authority = authority;
    this.accounts = accounts;
    this.#port = port;
    this.access = { server: `https://127.0.0.1:${port}`, ca: Buffer.from(authority.cert), token: TOKEN };
    this.kubeconfig = folder.write('kubeconfig', kubeconfigFor(this.access.server, authority.caFile));
    this.client = new KubeClient(this.access);
  }

  /** The names of the components that have exited unexpectedly. */
  get ended(): string[] {
    return [...this.#components.values()].filter(({ running }) => !running).map(({ name }) => name);
  }

  logTail(name: string): string {
    return this.#components.get(name)?.logTail() ?? '';
  }

  throwIfEnded(): void {
    for (const name of this.ended) throw new Error(`${name} has exited:\n${this.logTail(name)}`);
  }

  /** Resolves once it is ready. `flags` name the store. */
  async startApiServer(file: string, flags: readonly string[]): Promise<void> {
    const serving = await this.authority.issue('apiserver', { hosts: ['127.0.0.1', 'localhost', '10.96.0.1'] });
    this.start('kube-apiserver', file, [
      ...flags,
      '--bind-address=127.0.0.1',
      `--secure-port=${this.#port}`,
      `--tls-cert-file=${serving.certFile}`,
      `--tls-private-key-file=${serving.keyFile}`,
      `--token-auth-file=${this.folder.write('tokens.csv', `${TOKEN},admin,admin,system:masters\n`)}`,
      '--service-cluster-ip-range=10.96.0.0/16',
      '--service-account-issuer=https://kubernetes.default.svc',
      `--service-account-key-file=${this.accounts.certFile}`,
      `--service-account-signing-key-file=${this.accounts.keyFile}`,
      '--profiling=false',
    ]);
    const isReadyOrEnded = async () => this.ended.length > 0 || (await this.client.text('/readyz')) === 'ok';
    await until('kube-apiserver is ready, or has exited', isReadyOrEnded, START_TIMEOUT_MS);
    this.throwIfEnded();
  }

  start(name: string, file: string, args: readonly string[]): void {
    this.#components.set(name, new Component(name, file, args, join(this.folder.dir, `${name}.log`)));
  }

  async kill(name: string): Promise<void> {
    const component = this.#components.get(name);
    this.#components.delete(name);
    await component?.stop();
  }

  async stop(): Promise<void> {
    this.client.close();
    for (const name of [...this.#components.keys()].reverse()) await this.kill(name);
    this.folder.remove();
  }
}

/** JSON is valid YAML. */
function kubeconfigFor(server: string, caFile: string): string {
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'c', cluster: { server, 'certificate-authority': caFile } }],
    users: [{ name: 'u', user: { token: TOKEN } }],
    contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'x',
  });
}
