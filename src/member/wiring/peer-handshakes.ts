/**
 * Checks that this member could connect to its peers again. Open streams outlive a renewal, so a certificate that the
 * other side rejects has no effect until the next restart.
 */
import { EMPTY } from '#core/base/bytes.ts';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { Dialer } from '#adapters/peer/dialer.ts';
import { parsePeerAddress } from '#adapters/peer/peer-address.ts';
import { DEFAULT_TIMING } from '#adapters/peer/timing.ts';
import { CertificateRefusal } from '#adapters/x509/verify-socket.ts';
import { silentLogger } from '#core/ports/logger.ts';
import type { Server } from '#server/core.ts';
import { sleep } from '#server/sleep.ts';
import { memberLocalAddress, type PeerNetworkDeps } from './peer-network.ts';

const TIMEOUT_MS = 1000;
/** A peer that is stopping also resets connections, but then refuses the next one. */
const RETRY_MS = 500;

/** The returned function rejects if a connected peer accepts a new connection, and either side then rejects the other. */
export function peerHandshakeCheck(
  config: ServerConfig,
  { cluster, transport, memberId }: Pick<Server, 'cluster' | 'transport' | 'memberId'>,
  { clock, tls, names }: Pick<PeerNetworkDeps, 'clock' | 'tls' | 'names'>,
): (signal: AbortSignal) => Promise<void> {
  const localAddress = memberLocalAddress(config, silentLogger);
  const dialer = new Dialer({ clock, tls, names, localAddress, timing: { ...DEFAULT_TIMING, dialMs: TIMEOUT_MS } });
  const rejection = async (url: string, signal: AbortSignal): Promise<string | undefined> => {
    const address = parsePeerAddress(url);
    if (address?.secure !== true) return undefined;
    try {
      await dialer.exchange(address, { method: 'GET', path: '/version', headers: {} }, EMPTY, TIMEOUT_MS, signal);
      return undefined;
    } catch (error) {
      // Silence proves nothing about certificates.
      const isRejected =
        error instanceof CertificateRefusal || /^(?:ECONNRESET|EPIPE|EPROTO|ERR_SSL_)/.test(String(codeOf(error)));
      return isRejected ? `${url}: ${messageOf(error)}` : undefined;
    }
  };
  const check = async (id: bigint, url: string, signal: AbortSignal): Promise<void> => {
    if (id === memberId || transport.activeSince(id) === undefined) return;
    if ((await rejection(url, signal)) === undefined) return;
    await sleep(clock, RETRY_MS, signal);
    const reason = await rejection(url, signal);
    if (reason !== undefined && transport.activeSince(id) !== undefined) throw new Error(reason);
  };
  return async (signal) => {
    await Promise.all(cluster.members().flatMap(({ id, peerURLs }) => peerURLs.map((url) => check(id, url, signal))));
  };
}
