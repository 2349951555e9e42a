/**
 * Keeps quorate from beginning a mix that can diverge: with authentication on, older releases of etcd apply some writes
 * that quorate denies. Such a mix begins when etcd's data is converted, when a new member first runs, or when
 * authentication is turned on. A member that restarts or rejoins is never checked, because a refusal would cost the
 * quorum and would not end the mix.
 */
import { divergenceUnderAuth } from '#core/membership/etcd-releases.ts';
import type { Member } from '#core/membership/member.ts';
import type { Server } from '../core.ts';
import { endsWithin, sleep } from '../sleep.ts';
import { PeerCallError, type PeerCalls } from './peer-transport.ts';

/** Below the 5 s that etcdctl waits for a command. */
const RESPONSE_MS = 3000;
const TRIES = 3;
const RETRY_MS = 1000;
/** The peer does not run. After another error it may, because a new pod's network takes a moment. */
const ABSENT: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ENOTFOUND', 'ENOENT']);

export type EtcdMixDeps = Pick<Server, 'calls' | 'clock' | 'cluster' | 'memberId'>;

/** Names a peer that can diverge, and the remedy. A silent peer does not count, so that one failure blocks nothing. */
export async function divergingPeer({ calls, clock, cluster, memberId }: EtcdMixDeps): Promise<string | undefined> {
  const peers = cluster.members().filter(({ id }) => id !== memberId);
  if (peers.length === 0) return undefined;
  const found: (string | undefined)[] = [];
  const asked = peers.map(async (peer, at) => (found[at] = await divergenceOf(calls, peer)));
  await endsWithin(clock, RESPONSE_MS, Promise.allSettled(asked));
  return found.find((divergence) => divergence !== undefined);
}

/** A conversion is not undone by a restart, so this also rejects for a peer that may run and does not respond. */
export async function checkBeforeConversion(
  { calls, clock }: Pick<Server, 'calls' | 'clock'>,
  peers: readonly Member[],
  signal: AbortSignal,
): Promise<void> {
  const ask = async (peer: Member, tries: number): Promise<string | undefined> => {
    try {
      return await divergenceOf(calls, peer);
    } catch (error) {
      if (!(error instanceof PeerCallError)) throw error;
      const codes = error.codes.filter((code) => !ABSENT.has(code));
      // The members of a restored cluster have not run yet, and start in any order.
      if (codes.length === 0 || peer.clientURLs.length === 0) return undefined;
      if (tries > 1) return sleep(clock, RETRY_MS, signal).then(() => ask(peer, tries - 1));
      if (codes.every((code) => code === 'EHOSTUNREACH')) return undefined;
      throw new Error(
        `cannot learn the etcd version of ${labelOf(peer)} (${error.message}), and an old one can diverge from quorate while ` +
          'authentication is on. The data is unchanged: start again once that member responds, has stopped or is removed',
        { cause: error },
      );
    }
  };
  const refuse = async (peer: Member): Promise<void> => {
    const divergence = await ask(peer, TRIES);
    if (divergence === undefined) return;
    throw new Error(`${divergence}, or stop all members and then start them on quorate. The data is unchanged`);
  };
  await Promise.all(peers.map(refuse));
}

async function divergenceOf(calls: PeerCalls, peer: Member): Promise<string | undefined> {
  const { server, newest } = await calls.versions(peer.peerURLs);
  // Only quorate reports `newest`.
  return newest === undefined ? divergenceUnderAuth(labelOf(peer), server, 'upgrade it to') : undefined;
}

function labelOf({ name, peerURLs }: Member): string {
  return `member ${name === '' ? '' : `${name} `}at ${peerURLs.join()}`;
}
