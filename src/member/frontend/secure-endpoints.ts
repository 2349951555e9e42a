/** Builds the client and peer TLS endpoints from the configuration. */
import type { LookupFunction } from 'node:net';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import { ensureSelfSigned } from '#adapters/platform/tls/self-signed.ts';
import { TlsEndpoint } from '#adapters/platform/tls/tls-endpoint.ts';
import type { Clock } from '#core/ports/clock.ts';
import type { TlsSettings } from '#core/ports/tls-settings.ts';

export interface SecureEndpoints {
  readonly client: TlsEndpoint | undefined;
  readonly peer: TlsEndpoint | undefined;
}

export interface SecureEndpointDeps {
  readonly clock: Clock;
  readonly logger: RootLogger;
  /** As for net.connect. */
  readonly lookup: LookupFunction;
}

/** Rejects with an Error that names the option and the file if a TLS file is unusable. */
export async function secureEndpoints(config: ServerConfig, deps: SecureEndpointDeps): Promise<SecureEndpoints> {
  return {
    client: await endpointOf('client', config.clientTls, deps),
    peer: await endpointOf('peer', config.peerTls, deps),
  };
}

async function endpointOf(
  side: 'client' | 'peer',
  settings: TlsSettings | undefined,
  { clock, logger: root, lookup }: SecureEndpointDeps,
): Promise<TlsEndpoint | undefined> {
  if (settings === undefined) return undefined;
  const logger = root.child('tls');
  const { own, selfSigned, authorities } = settings;
  if (own !== undefined && selfSigned !== undefined) {
    const { isNew, validTo } = await ensureSelfSigned(own, selfSigned, new Date(clock.wallMs()));
    const fields = { cert: own.certificate.path, 'certificate-validity-bound-not-after': validTo.toISOString() };
    logger.warn(isNew ? 'automatically generate certificates' : 'certificates of an earlier start stay', fields);
  }
  const endpoint = new TlsEndpoint({ settings, side, logger, lookup });
  logger.info(`starting with ${side} TLS`, {
    cert: own?.certificate.path,
    'trusted-ca': authorities?.path,
    'client-cert-auth': settings.requiresCertificate,
    'crl-file': settings.revoked?.path,
  });
  return endpoint;
}
