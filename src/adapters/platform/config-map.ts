/** Reads and patches one ConfigMap in the namespace of the pod that this process runs in, as the pod's service account. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pemCertificates } from '../x509/pem.ts';

const SERVICE_ACCOUNT_DIR = '/var/run/secrets/kubernetes.io/serviceaccount';
const TIMEOUT_MS = 10_000;

export type ConfigMapData = Readonly<Record<string, string>>;

export class ConfigMap {
  readonly name: string;
  readonly namespace: string;
  readonly #host: string;
  readonly #port: string;
  readonly #accountDir: string;

  /** Throws unless the process runs in a pod with a service account token. */
  constructor(name: string, env: NodeJS.ProcessEnv = process.env, accountDir = SERVICE_ACCOUNT_DIR) {
    const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port = '443' } = env;
    if (host === '') throw new Error('KUBERNETES_SERVICE_HOST is not set, so this process does not run in a pod');
    this.name = name;
    this.#host = host;
    this.#port = port;
    this.#accountDir = accountDir;
    this.namespace = this.#accountFile('namespace');
  }

  read(): Promise<ConfigMapData> {
    return this.#call('GET');
  }

  /** Sets these keys and keeps the others. */
  async merge(data: ConfigMapData): Promise<void> {
    await this.#call('PATCH', JSON.stringify({ data }));
  }

  async #call(method: string, body?: string): Promise<ConfigMapData> {
    const call = request({
      host: this.#host,
      port: this.#port,
      method,
      path: `/api/v1/namespaces/${encodeURIComponent(this.namespace)}/configmaps/${encodeURIComponent(this.name)}`,
      // The kubelet rotates both files.
      ca: pemCertificates(this.#accountFile('ca.crt')),
      headers: {
        authorization: `Bearer ${this.#accountFile('token')}`,
        'content-type': 'application/merge-patch+json',
      },
      agent: false,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    }).end(body);
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    const content = await text(response);
    if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}: ${content.slice(0, 500)}`);
    const { kind, data = {} } = JSON.parse(content) as { kind?: string; data?: ConfigMapData };
    if (kind !== 'ConfigMap') throw new Error('the response is not a ConfigMap');
    return data;
  }

  #accountFile(name: string): string {
    return readFileSync(join(this.#accountDir, name), 'utf8').trim();
  }
}
