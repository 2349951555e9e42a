/** Amazon's client for S3, as backups need it. */
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { defaultProvider } from '@aws-sdk/credential-provider-node';
import { SlicedSha256 } from './hash.ts';
import { ForwardingAgent, TunnellingAgent } from './proxy-agents.ts';
import type { S3Settings } from './settings.ts';

/** How often a request is made until it is answered. */
export const ATTEMPTS = 3;
const CONNECT_MS = 5000;
/** Less than CONNECT_MS, so that the error names the proxy. */
const TUNNEL_MS = 4500;
/** The client asks for credentials again five minutes before they expire. */
const REREAD_MS = 6 * 60_000;

export async function openClient({ region, endpoint, isPathStyle, caFile }: S3Settings): Promise<S3Client> {
  ensureHome();
  const ca = caFile === undefined ? undefined : await readFile(caFile);
  const agentOptions = { environment: process.env, ca, tunnelTimeoutMs: TUNNEL_MS };
  return new S3Client({
    ...(region !== undefined && { region }),
    ...(endpoint !== undefined && { endpoint }),
    forcePathStyle: isPathStyle,
    followRegionRedirects: true,
    credentials: rereadCredentials,
    sha256: SlicedSha256,
    maxAttempts: ATTEMPTS,
    retryMode: 'standard',
    // A backup has checksums of its own, and requests are signed with one of their content; older servers refuse others.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    // It would take a new connection for each part of a large object.
    expectContinueHeader: false,
    requestHandler: {
      connectionTimeout: CONNECT_MS,
      throwOnRequestTimeout: true,
      // Requests have deadlines of their own; a download may stand still while what it brought is being used.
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
 * From wherever Amazon's tools find them: variables, files, roles, tokens, the machine. Keys in a file are replaced while the server runs,
 * so those without an end get one.
 */
const rereadCredentials: NonNullable<S3ClientConfig['credentials']> = async (properties) => {
  const found = await defaultProvider({ ignoreCache: true })(properties);
  return { expiration: new Date(Date.now() + REREAD_MS), ...found };
};
