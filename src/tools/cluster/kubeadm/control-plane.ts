/** The node's API server, controller manager and scheduler. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { messageOf } from '#core/base/thrown.ts';
import { readText } from '../files.ts';
import { urlOf } from '../machine.ts';
import { retry, type Context } from '../steps.ts';
import { Manifest } from './manifest.ts';
import { writeManifest, type NodeFiles } from './node-files.ts';
import { PodLog } from './pod-log.ts';

const API_SERVER = 'kube-apiserver';
const COMPONENTS = [API_SERVER, 'kube-controller-manager', 'kube-scheduler'];
const PROBE_TIMEOUT_MS = 5000;

/** Runs the API server's readiness probe. Resolves to undefined if it passes. */
export async function whyApiNotReady(node: NodeFiles): Promise<string | undefined> {
  const text = readText(node.manifestOf(API_SERVER));
  const { readinessProbe, ports } = text === undefined ? {} : new Manifest(text, API_SERVER).container;
  const { host = '127.0.0.1', port, path = '/' } = readinessProbe?.httpGet ?? {};
  const number = typeof port === 'string' ? ports?.find(({ name }) => name === port)?.containerPort : port;
  if (number === undefined) return `${node.manifestOf(API_SERVER)} is missing, or has no readiness probe`;
  const url = urlOf(host, number) + path;
  // Like the kubelet, it sends no secret and verifies no certificate.
  const request = get(url, { rejectUnauthorized: false, agent: false, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
  try {
    const [{ statusCode }] = (await once(request, 'response')) as [IncomingMessage];
    return statusCode === 200 ? undefined : `${url} responds with status ${statusCode}`;
  } catch (error) {
    return `${url}: ${messageOf(error)}`;
  } finally {
    request.on('error', () => {}).destroy();
  }
}

export function awaitApi(context: Context, node: NodeFiles): Promise<void> {
  return retry(context, async () => {
    const problem = await whyApiNotReady(node);
    if (problem !== undefined) throw new Error(`the API server is not ready: ${problem}`);
  });
}

/** Their caches must not outlive the history that filled them. A changed annotation makes the kubelet replace a pod. */
export function restartControlPlane(node: NodeFiles): void {
  for (const component of present(node)) {
    const path = node.manifestOf(component);
    const manifest = new Manifest(readText(path) ?? '', component);
    writeManifest(path, manifest.annotate('quorate/restarted', new Date().toISOString()).text);
  }
}

export async function awaitControlPlane(context: Context, node: NodeFiles): Promise<void> {
  await retry(context, () => {
    const old = present(node).filter((component) => !new PodLog(node, component).isCurrent);
    if (old.length > 0) throw new Error(`the kubelet has not restarted ${old.join(', ')}`);
    return Promise.resolve();
  });
  if (present(node).includes(API_SERVER)) await awaitApi(context, node);
}

function present(node: NodeFiles): string[] {
  return COMPONENTS.filter((component) => existsSync(node.manifestOf(component)));
}
