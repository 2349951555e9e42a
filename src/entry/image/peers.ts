/** What the drop-in image asks its peers before quorate first runs on a volume. */
import { join } from 'node:path';
import { EMPTY } from '#core/base/bytes.ts';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { fixedRelease } from '#core/membership/etcd-releases.ts';
import type { Member } from '#core/membership/member.ts';
import { sleep } from '#server/sleep.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { createLogger } from '#adapters/observability/logger.ts';
import { Dialer } from '#adapters/peer/dialer.ts';
import { parseMembers, parseVersions } from '#adapters/peer/member-json.ts';
import { NameLookup } from '#adapters/peer/name-lookup.ts';
import { parsePeerAddress } from '#adapters/peer/peer-address.ts';
import { DEFAULT_TIMING } from '#adapters/peer/timing.ts';
import { NodeClock } from '#adapters/platform/node-clock.ts';
import { DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { ETCD_DATABASE_FILE } from '#adapters/storage/database-files.ts';
import type { DataDirectory } from '#member/bootstrap/directory/data-directory.ts';
import { secureEndpoints } from '#member/frontend/secure-endpoints.ts';

const TIMEOUT_MS = 2000;
const TRIES = 3;
const RETRY_MS = 1000;
/** The peer does not run. After another error it may, because a new pod's network takes a moment. */
const ABSENT: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND']);

export interface Peer {
  readonly url: string;
  /** undefined for a quorate member. */
  readonly etcdVersion: string | undefined;
  readonly members: readonly Member[];
}

/** Resolves to the other initial members that respond. With `isStrict`, rejects if one may run and does not respond. */
export async function askPeers(config: ServerConfig, isStrict: boolean): Promise<Peer[]> {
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
    const get = async (path: string): Promise<string> =>
      (await dialer.exchange(address, { method: 'GET', path, headers: {} }, EMPTY, TIMEOUT_MS)).body.toString();
    try {
      const { server, newest } = parseVersions(await get('/version'));
      return [
        { url, etcdVersion: newest === undefined ? server : undefined, members: parseMembers(await get('/members')) },
      ];
    } catch (error) {
      if (ABSENT.has(codeOf(error))) return [];
      if (tries === 1) {
        if (!isStrict || codeOf(error) === 'EHOSTUNREACH') return [];
        throw new Error(
          `cannot learn the etcd version of ${url} (${messageOf(error)}), and an old one can diverge from quorate while ` +
            'authentication is on. The data is unchanged: start again once that member responds or has stopped',
          { cause: error },
        );
      }
      await sleep(clock, RETRY_MS);
      return ask(url, tries - 1);
    }
  };
  return (await Promise.all(urls.map((url) => ask(url, TRIES)))).flat();
}

/** For a cluster with authentication. Throws if a peer applies writes that quorate denies. */
export function checkMix(peers: readonly Peer[]): void {
  for (const { url, etcdVersion } of peers) {
    const needed = etcdVersion === undefined ? undefined : fixedRelease(etcdVersion);
    if (needed === undefined) continue;
    throw new Error(
      `${url} runs etcd ${etcdVersion}, which can diverge from quorate while authentication is on. The data is unchanged: ` +
        `stop all members and then start them on this image, or first upgrade etcd to ${needed}`,
    );
  }
}

/** Whether a member without data must join: the cluster has served, and is not waiting for it as an initial member. */
export function mustJoin(name: string, peers: readonly Peer[]): boolean {
  const hasServed = ({ clientURLs }: Member): boolean => clientURLs.length > 0;
  return peers.some(
    ({ members }) => members.some(hasServed) && !members.some((member) => member.name === name && !hasServed(member)),
  );
}

/** Whether etcd's database has authentication on. */
export function hasStoredAuth({ files, databaseDir }: DataDirectory): boolean {
  const file = files.open(join(databaseDir, ETCD_DATABASE_FILE), 'read');
  try {
    const database = new DatabaseReader(file);
    const bucket = database.buckets().get('auth');
    for (const { key, value } of bucket === undefined ? [] : database.rows(bucket))
      if (Buffer.from(key).toString() === 'authEnabled') return value[0] === 1;
    return false;
  } finally {
    file.close();
  }
}
