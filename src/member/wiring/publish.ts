/** Publishes this member's name and client URLs through the log. From then on, the member counts as started. */
import { composed } from '#core/apply/proposal.ts';
import { EtcdError } from '#core/base/etcd-error.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { Server } from '#server/core.ts';
import { divergingPeer } from '#server/peers/etcd-mix.ts';
import { sleep } from '#server/sleep.ts';

const RETRY_MS = 100;

export type PublishDeps = Pick<Server, 'auth' | 'calls' | 'clock' | 'cluster' | 'core' | 'logger' | 'memberId'>;

/**
 * Resolves once the attributes are applied. Retries without limit, because a slow leader or disk is no reason to give
 * up. Rejects for a new member beside an etcd that can diverge.
 */
export async function publish(server: PublishDeps, config: ServerConfig, signal: AbortSignal): Promise<void> {
  const { clock, logger } = server;
  for (;;) {
    try {
      return await publishOnce(server, config);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason === 'Stopped') throw error;
      logger.warn('failed to publish this member, will try again', { error: error.message });
      await sleep(clock, RETRY_MS, signal);
    }
  }
}

async function publishOnce(server: PublishDeps, { name, advertiseClientUrls, auth }: ServerConfig): Promise<void> {
  const { core, cluster, memberId } = server;
  // The local membership may be stale until this read completes.
  await core.linearizable();
  core.noteEarlierAlarms();
  const clientUrls = advertiseClientUrls.map(({ text }) => text);
  const self = cluster.member(memberId);
  if (self?.name === name && self.clientURLs.join() === clientUrls.join()) return;
  // The peer protocol does not tell a joining member whether authentication is on, so it must catch up first.
  if (self?.clientURLs.length === 0 && (server.auth.enabled || auth.rootPasswordFile !== undefined)) {
    const divergence = await divergingPeer(server);
    if (divergence !== undefined)
      throw new Error(`${divergence}, then start this member with an empty data directory. It has served no client`);
  }
  const attributes = { memberID: memberId, memberAttributes: { name, clientUrls } };
  await core.proposeInternal(composed({ clusterMemberAttrSet: attributes }));
}
