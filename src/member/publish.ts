/** Tells the cluster what this member is called and where clients reach it: from then on it counts as started. */
import { composed } from '../apply/proposal.ts';
import { EtcdError } from '../base/etcd-error.ts';
import type { ServerConfig } from '../config/server-config.ts';
import type { Server } from '../server/core.ts';

const RETRY_MS = 100;

export type PublishDeps = Pick<Server, 'clock' | 'cluster' | 'core' | 'logger' | 'memberId'>;

/** Resolves once it is in the log, however often it takes: a leader or a disk that is slow just now is no reason to give up. */
export async function publish(server: PublishDeps, config: ServerConfig): Promise<void> {
  const { clock, logger } = server;
  for (;;) {
    try {
      return await publishOnce(server, config);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason === 'Stopped') throw error;
      logger.warn('failed to publish this member, will try again', { error: error.message });
      await new Promise<void>((resolve) => void clock.after(RETRY_MS, resolve));
    }
  }
}

async function publishOnce(server: PublishDeps, { name, advertiseClientUrls }: ServerConfig): Promise<void> {
  const { core, cluster, memberId } = server;
  // What is known before may be old.
  await core.linearizable();
  core.noteEarlierAlarms();
  const clientUrls = advertiseClientUrls.map(({ text }) => text);
  const self = cluster.member(memberId);
  if (self?.name === name && self.clientURLs.join() === clientUrls.join()) return;
  const attributes = { memberID: memberId, memberAttributes: { name, clientUrls } };
  await core.proposeInternal(composed({ clusterMemberAttrSet: attributes }));
}
