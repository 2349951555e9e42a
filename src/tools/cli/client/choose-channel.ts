/** Chooses among several endpoints. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Code, EtcdError, receivedError } from '#core/base/etcd-error.ts';
import { messageOf } from '#core/base/thrown.ts';
import { Channel } from './channel.ts';
import type { ConnectionSettings } from './options.ts';
import type { Route } from './routes.ts';

/** Each route starts this much later than the one before it, so that earlier ones are preferred but cannot block. */
const HEAD_START_MS = 300;

/**
 * Connects to the first member that serves. If none does, it takes the first that is reachable, because `usage` and
 * `snapshot save` need no quorum. Rejects with the cause for each endpoint.
 */
export async function chooseChannel(routes: readonly Route[], settings: ConnectionSettings): Promise<Channel> {
  try {
    return await race(routes, settings);
  } catch (error) {
    const fallbacks = routes.flatMap((route) => (route.fallbackProxy ? { ...route, proxy: route.fallbackProxy } : []));
    if (fallbacks.length === 0 || !(error instanceof EtcdError)) throw error;
    return race(fallbacks, settings).catch((second: unknown) => {
      throw receivedError(Code.Unavailable, `${error.message}\nThrough http_proxy: ${messageOf(second)}`);
    });
  }
}

async function race(routes: readonly Route[], settings: ConnectionSettings): Promise<Channel> {
  const channels = routes.map((route) => new Channel(route, settings));
  const endpoints = new Set(routes.map(({ endpoint }) => endpoint)).size;
  const reachable: Channel[] = [];
  const decided = new AbortController();
  const attempts = channels.map(async (channel, at) => {
    await sleep(at * HEAD_START_MS);
    decided.signal.throwIfAborted();
    await channel.connect();
    reachable.push(channel);
    if (endpoints > 1) await channel.checkServing();
    return channel;
  });
  let chosen: Channel | undefined;
  try {
    chosen = await Promise.any(attempts);
    return chosen;
  } catch (error) {
    chosen = channels.find((channel) => reachable.includes(channel));
    if (chosen !== undefined) return chosen;
    // The routes after these are second attempts at the same endpoints.
    const causes = (error as AggregateError).errors.slice(0, endpoints).map(messageOf);
    throw receivedError(Code.Unavailable, causes.join('\n'));
  } finally {
    decided.abort();
    for (const channel of channels) if (channel !== chosen) channel.client.close();
  }
}
