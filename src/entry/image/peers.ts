/** What the drop-in image asks its peers before it starts on an empty volume. */
import { EMPTY } from '#core/base/bytes.ts';
import { codeOf } from '#core/base/thrown.ts';
import type { Member } from '#core/membership/member.ts';
import { sleep } from '#server/sleep.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { createLogger } from '#adapters/observability/logger.ts';
import { Dialer } from '#adapters/peer/dialer.ts';
import { parseMembers } from '#adapters/peer/member-json.ts';
import { NameLookup } from '#adapters/peer/name-lookup.ts';
import { parsePeerAddress } from '#adapters/peer/peer-address.ts';
import { DEFAULT_TIMING } from '#adapters/peer/timing.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { secureEndpoints } from '#member/frontend/secure-endpoints.ts';

const TIMEOUT_MS = 2000;
const TRIES = 3;
const RETRY_MS = 1000;
/** The peer does not run. After another error it may, because a new pod's network takes a moment. */
const ABSENT: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND']);

export interface Peer {
  readonly members: readonly Member[];
}

/** Resolves to the other initial members that respond. */
export async function askPeers(config: ServerConfig): Promise<Peer[]> {
  const urls = config.initialCluster.flatMap(({ name, peerURLs }) => (name === config.name ? [] : peerURLs));
  if (urls.length === 0) return [];
  const [clock, names] = [new NodeClock(), new NameLookup()];
  const logger = createLogger({ ...config.log, outputs: ['stderr'], level: 'error' });
  const { peer: tls } = await secureEndpoints(
    { ...config, clientTls: undefined },
    { clock, logger, lookup: names.lookup },
  );
  const dialer = new Dialer({ clock, tls, names, timing: DEFAULT_TIMING });
  const ask = async (url: string, tries: number): Promise<Peer[]> => {
    const address = parsePeerAddress(url);
    if (address === undefined) return [];
    try {
      const { body } = await dialer.exchange(
        address,
        { method: 'GET', path: '/members', headers: {} },
        EMPTY,
        TIMEOUT_MS,
      );
      return [{ members: parseMembers(body.toString()) }];
    } catch (error) {
      if (ABSENT.has(codeOf(error)) || tries === 1) return [];
      await sleep(clock, RETRY_MS);
      return ask(url, tries - 1);
    }
  };
  return (await Promise.all(urls.map((url) => ask(url, TRIES)))).flat();
}

/** Whether a member without data must join: the cluster has served, and is not waiting for it as an initial member. */
export function mustJoin(name: string, peers: readonly Peer[]): boolean {
  const hasServed = ({ clientURLs }: Member): boolean => clientURLs.length > 0;
  return peers.some(
    ({ members }) => members.some(hasServed) && !members.some((member) => member.name === name && !hasServed(member)),
  );
}
