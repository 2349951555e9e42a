/** Configures the AWS SDK's S3 client for backups. */
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { defaultProvider } from '@aws-sdk/credential-provider-node';
import { SlicedSha256 } from './hash.ts';
import { ForwardingAgent, TunnellingAgent } from './proxy-agents.ts';
import type { S3Settings } from './settings.ts';
import { pemCertificates } from '../../x509/pem.ts';

/** Maximum attempts per request. */
export const ATTEMPTS = 3;
const CONNECT_MS = 5000;
/** Less than CONNECT_MS, so that the error names the proxy. */
const TUNNEL_MS = 4500;
/** The SDK refreshes credentials five minutes before they expire, so this rereads them every minute. */
const REREAD_MS = 6 * 60_000;

export async function openClient({ region, endpoint, isPathStyle, caFile }: S3Settings): Promise<S3Client> {
  ensureHome();
  const ca = caFile === undefined ? undefined : Buffer.from(pemCertificates(await readFile(caFile)).join(''));
  const agentOptions = { environment: process.env, ca, tunnelTimeoutMs: TUNNEL_MS };
  return new S3Client({
    ...(region !== undefined && { region }),
    ...(endpoint !== undefined && { endpoint }),
    forcePathStyle: isPathStyle,
    followRegionRedirects: true,
    credentials: rereadingChain(),
    sha256: SlicedSha256,
    maxAttempts: ATTEMPTS,
    retryMode: 'standard',
    // Backup objects have their own checksums, and the signature covers the body. Older servers reject the newer
    // checksums.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // Expect: 100-continue would cost a new connection for each part of a large object.
    expectContinueHeader: false,
    requestHandler: {
      connectionTimeout: CONNECT_MS,
      throwOnRequestTimeout: true,
      // Requests have their own deadlines, and a download may be idle while its consumer is busy.
      socketTimeout: 0,
      httpAgent: new ForwardingAgent(agentOptions),
      httpsAgent: new TunnellingAgent(agentOptions),
    },
  });
}

/**
 * The SDK looks up the home directory even when it needs no file from there. That throws for a uid without a passwd entry unless HOME is
 * set, and no option of the SDK avoids it.
 */
function ensureHome(): void {
  try {
    homedir();
  } catch {
    process.env['HOME'] ||= '/nonexistent';
  }
}

/**
 * Uses the SDK's default credential chain, which keeps valid credentials while their renewal fails. Keys in a file may be rotated while
 * the server runs, so credentials without an expiry get one, and a new chain rereads them.
 */
function rereadingChain(): NonNullable<S3ClientConfig['credentials']> {
  let chain: ReturnType<typeof defaultProvider> | undefined;
  return async (properties) => {
    chain ??= defaultProvider({ ignoreCache: true });
    const found = await chain(properties);
    if (found.expiration !== undefined) return found;
    chain = undefined;
    return { ...found, expiration: new Date(Date.now() + REREAD_MS) };
  };
}
