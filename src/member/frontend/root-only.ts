/** Restricts an HTTP route to root, as an RPC would be. */
import { EtcdError } from '#core/base/etcd-error.ts';
import { SELF } from '#server/callers/caller.ts';
import type { LocalMember } from '../wiring/local-member.ts';

/** `authorization` is the header's value. Resolves to undefined for root's token, and while authentication is off. */
export async function whyNotRoot(
  { server }: LocalMember,
  authorization: string | undefined,
): Promise<string | undefined> {
  try {
    await server.authenticator.requireAdmin({ ...SELF, token: authorization?.replace(/^Bearer /, '') });
    return undefined;
  } catch (error) {
    if (error instanceof EtcdError) return error.message;
    throw error;
  }
}
