/**
 * `--root-password-file`: enables authentication through the log, before the member serves clients.
 *
 * All members may do this at once, and a proposal that timed out may still commit. The entries therefore carry no user.
 * Every member rejects such an entry once authentication is on, so none can change a password that is in use.
 */
import { isLoopback } from '#core/base/ip-address.ts';
import { composed } from '#core/apply/proposal.ts';
import { ROOT } from '#core/auth/auth-info.ts';
import { EtcdError } from '#core/base/etcd-error.ts';
import { messageOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { decodeText } from '#adapters/config/text-encoding.ts';
import { readGivenFile } from '#adapters/platform/given-files.ts';
import type { Caller } from '#server/callers/caller.ts';
import type { PasswordHasher } from '#server/callers/password-hasher.ts';
import type { Server } from '#server/core.ts';
import { divergingPeer, type EtcdMixDeps } from '#server/peers/etcd-mix.ts';
import { sleep } from '#server/sleep.ts';

const RETRY_MS = 100;
const ANONYMOUS: Caller = { token: undefined, commonName: undefined, cancelled: false };
/** Control and format characters, and all white space but the plain space. */
const INVISIBLE = /[\p{Cc}\p{Cf}]|[^\S ]/u;

export type RootPasswordDeps = Pick<Server, 'auth' | 'core' | 'logger'> & EtcdMixDeps;

/**
 * Call after a linearizable read. Resolves once this member enforces authentication. Rejects for an unusable file, and
 * beside an etcd that can diverge.
 */
export async function enableAuthentication(
  server: RootPasswordDeps,
  hasher: Pick<PasswordHasher, 'hash'>,
  file: string,
  signal: AbortSignal,
): Promise<void> {
  const { auth, clock, logger } = server;
  if (auth.enabled) return logger.info('authentication is already on, so --root-password-file is not read');
  const hashedPassword = await hashFile(hasher, file);
  const divergence = await divergingPeer(server);
  if (divergence !== undefined && !auth.enabled)
    throw new Error(`cannot enable authentication with --root-password-file=${file}: ${divergence}, or omit the flag`);
  while (!auth.enabled) {
    try {
      await proposeSteps(server, hashedPassword);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason === 'Stopped') throw error;
      if (auth.enabled) break;
      // Usually another member has taken the same step first.
      logger.info('authentication is not on yet; retrying', { error: error.message });
      await sleep(clock, RETRY_MS, signal);
    }
  }
  logger.info('enabled authentication', { 'root-password-file': file });
}

/** Whether another machine can act as a peer without a certificate, and so bypass authentication. */
export function hasOpenPeerPort({ listenPeerUrls, peerTls }: ServerConfig): boolean {
  return listenPeerUrls.some(
    (url) => url.kind === 'tcp' && !isLoopback(url.host) && !(url.secure && peerTls?.requiresCertificate === true),
  );
}

/**
 * Returns the file's only line that is not blank. Throws if the password could differ from what an editor shows: once
 * authentication is on, a corrected file has no effect.
 */
export function passwordIn(content: Uint8Array): string {
  const lines = decodeText(content).split('\n');
  const [password, ...others] = lines.filter((line) => line.trim() !== '');
  if (password === undefined) throw new Error('the password is empty');
  if (others.length > 0) throw new Error(`it has ${1 + others.length} lines of text: keep only the password`);
  const refuse = (finding: string): Error =>
    new Error(`the password ${finding}: remove it, or set such a password with \`etcdctl user add root\``);
  if (password.startsWith(' ')) throw refuse('begins with a space');
  if (password.endsWith(' ')) throw refuse('ends with a space');
  const invisible = INVISIBLE.exec(password)?.[0].codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0');
  if (invisible !== undefined) throw refuse(`holds U+${invisible}, which is white space or invisible`);
  return password;
}

async function hashFile(hasher: Pick<PasswordHasher, 'hash'>, file: string): Promise<string> {
  try {
    const password = passwordIn(readGivenFile(file));
    return Buffer.from(await hasher.hash(password, ANONYMOUS)).toString('base64');
  } catch (error) {
    throw new Error(`cannot enable authentication with --root-password-file=${file}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

async function proposeSteps({ auth, core }: RootPasswordDeps, hashedPassword: string): Promise<void> {
  const root = { name: ROOT, password: '', hashedPassword };
  // A user that was created without a password cannot get one.
  if (auth.credentialsOf(ROOT)?.hasNoPassword === true)
    await core.propose(ANONYMOUS, composed<'authUserDelete'>({ authUserDelete: { name: ROOT } }));
  if (auth.credentialsOf(ROOT) === undefined)
    await core.propose(
      ANONYMOUS,
      composed<'authUserAdd'>({ authUserAdd: { ...root, options: { noPassword: false } } }),
    );
  else await core.propose(ANONYMOUS, composed<'authUserChangePassword'>({ authUserChangePassword: root }));
  if (!auth.roleNames().includes(ROOT))
    await core.propose(ANONYMOUS, composed<'authRoleAdd'>({ authRoleAdd: { name: ROOT } }));
  await core.propose(ANONYMOUS, composed<'authUserGrantRole'>({ authUserGrantRole: { user: ROOT, role: ROOT } }));
  await core.propose(ANONYMOUS, composed<'authEnable'>({ authEnable: {} }));
}
