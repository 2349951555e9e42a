/** Asks a member through its JSON gateway and its metrics port, without the commands' own connection layer. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { parseMetrics } from '#core/base/metrics-text.ts';
import type { Credentials } from '#tools/cluster/view.ts';
import type { Machine } from './machine.ts';

const CALL_TIMEOUT_MS = 10_000;
const AGENT = new Agent({ keepAlive: true });

export interface Response {
  readonly header: { readonly cluster_id: string; readonly member_id: string; readonly revision: string };
  readonly kvs?: readonly { readonly key: string }[];
  readonly storageVersion?: string;
  readonly leader?: string;
  readonly errors?: readonly string[];
  readonly members?: readonly { ID: string; name?: string; peerURLs: string[]; isLearner?: boolean }[];
}

export async function call(machine: Machine, path: string, body: object, as?: Credentials): Promise<Response> {
  const signal = AbortSignal.timeout(CALL_TIMEOUT_MS);
  const options = { ...(as ?? machine.host.credentials()), method: 'POST', agent: AGENT, signal };
  const sent = request(`${machine.host.gatewayUrl ?? machine.url}/v3/${path}`, options).on('error', () => {});
  const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage];
  const content = await text(response);
  if (response.statusCode !== 200) throw new Error(`${path} on ${machine.name}: ${content}`);
  return JSON.parse(content) as Response;
}

export async function reachPeerPort({ address }: Machine): Promise<void> {
  const socket = connect(2380, address);
  await once(socket, 'connect').finally(() => socket.destroy());
}

/** An ID of the gateway, as the commands print it. */
export function hex(id: string): string {
  return BigInt(id).toString(16);
}

export async function keysOf(machine: Machine, serializable: boolean): Promise<Set<string>> {
  const range = { key: btoa('\0'), range_end: btoa('\0'), keys_only: true, serializable };
  return new Set((await call(machine, 'kv/range', range)).kvs?.map(({ key }) => atob(key)));
}

/** The settings that the process runs with. `backup-key` is the key's ID, or `plain`. */
export async function settingsOf({ address }: Machine): Promise<Record<string, string | undefined>> {
  const sent = get(`http://${address}:2381/metrics`, { agent: false });
  const metrics = parseMetrics(await text(((await once(sent, 'response')) as [IncomingMessage])[0]));
  const settings = (metrics.get('quorate_setting_info') ?? []).map(({ labels }) => [labels['name'], labels['value']]);
  return { ...Object.fromEntries(settings), 'backup-key': metrics.get('quorate_backup_info')?.[0]?.labels['key'] };
}
