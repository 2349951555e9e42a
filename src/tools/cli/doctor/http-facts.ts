/** The facts that need no login: metrics, the command line, the clock and certificates. */
import { X509Certificate } from 'node:crypto';
import { parseMetrics, type Metrics } from '#core/base/metrics-text.ts';
import { messageOf } from '#core/base/thrown.ts';
import { parseGoBool, parseGoDurationMs } from '#adapters/config/go-values.ts';
import { pemCertificates } from '#adapters/x509/pem.ts';
import { Missing, type Certificate, type Observed, type Scrape, type VisibleFlags } from '../../doctor/facts.ts';
import { HttpClient } from '../client/http.ts';
import type { ConnectionSettings } from '../client/options.ts';
import type { Route } from '../client/routes.ts';

/** The Date header is rounded down to seconds. */
const DATE_PRECISION_MS = 1000;
/** Flags that take no value from the next word. */
const SWITCHES: readonly string[] = ['unsafe-no-fsync', 'force-new-cluster', 'enable-grpc-gateway'];

/** `again`: for a member whose flags are known already. */
export function readScrape(
  route: Route,
  settings: ConnectionSettings,
  again?: { readonly query: string; readonly flags: VisibleFlags },
): Promise<Observed<Scrape>> {
  return withClient(route, settings, 'metrics', async (client) => {
    const sentMs = Date.now();
    const { body, dateMs } = await client.get(`/metrics${again?.query ?? ''}`);
    const receivedMs = Date.now();
    const metrics = parseMetrics(body);
    const memberId = metrics.get('etcd_server_id')?.[0]?.labels['server_id'];
    if (memberId === undefined) throw new Error('they name no member, so it may still be opening its data');
    const flags = exportedFlags(metrics) ?? again?.flags ?? (await commandLineFlags(client));
    const clockOffsetMs = Number.isNaN(dateMs)
      ? new Missing('its responses have no Date header')
      : Math.max(0, dateMs - receivedMs) + Math.min(0, dateMs + DATE_PRECISION_MS - sentMs);
    return { memberId, metrics, flags, nowMs: dateMs || receivedMs, clockOffsetMs };
  });
}

function exportedFlags(metrics: Metrics): VisibleFlags | undefined {
  const settings = metrics.get('quorate_setting_info')?.map(({ labels }) => [labels['name'], labels['value']] as const);
  return settings && { ...visibleFlags(new Map(settings)), isComplete: true };
}

/** Not the server's parser, which rejects the flags of other releases. */
async function commandLineFlags(client: HttpClient): Promise<VisibleFlags> {
  const values = new Map<string, string | undefined>();
  try {
    const { cmdline: words } = JSON.parse((await client.get('/debug/vars')).body) as { cmdline: string[] };
    for (const [at, word] of words.entries()) {
      const [, name, value] = /^--?([\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
      if (name !== undefined) values.set(name, value ?? (SWITCHES.includes(name) ? 'true' : words[at + 1]));
    }
  } catch {
    // A metrics port does not serve this page.
    return {};
  }
  // A configuration file replaces all flags.
  return values.has('config-file') ? {} : visibleFlags(values);
}

function visibleFlags(values: ReadonlyMap<string | undefined, string | undefined>): VisibleFlags {
  const text = (name: string): string => values.get(name) ?? '';
  const urls = (name: string): string[] | undefined =>
    values
      .get(name)
      ?.split(',')
      .filter((url) => url !== '');
  const retention = text('auto-compaction-retention');
  return {
    unsafeNoFsync: parseGoBool(text('unsafe-no-fsync')) === true,
    forceNewCluster: parseGoBool(text('force-new-cluster')) === true,
    listenClientUrls: urls('listen-client-urls'),
    listenPeerUrls: urls('listen-peer-urls'),
    gatewayUrls: parseGoBool(text('enable-grpc-gateway')) === false ? [] : urls('listen-client-http-urls'),
    compactionRetention: /[1-9]/.test(retention) ? retention : undefined,
    compactionRetentionMs: parseGoDurationMs(/^\d+$/.test(retention) ? `${retention}h` : retention),
    scrubIntervalMs: parseGoDurationMs(text('scrub-interval')),
    backupIntervalMs: parseGoDurationMs(text('backup-interval')),
  };
}

export async function readCertificates(route: Route, settings: ConnectionSettings): Promise<Observed<Certificate[]>> {
  if (!route.isTls) return [];
  return withClient(route, settings, 'certificate', async (client) =>
    (await client.certificates()).map((each) => certificateOf(Buffer.from(each.toString()))),
  );
}

/** Takes PEM or DER. */
export function certificateOf(bytes: Buffer): Certificate {
  const { subject, subjectAltName = '', validFrom, validTo } = new X509Certificate(pemCertificates(bytes)[0] ?? bytes);
  return {
    subject: (subject || subjectAltName).replaceAll('\n', ', '),
    validFromMs: Date.parse(validFrom),
    validToMs: Date.parse(validTo),
  };
}

async function withClient<T>(
  route: Route,
  settings: ConnectionSettings,
  what: string,
  read: (client: HttpClient) => Promise<T>,
): Promise<Observed<T>> {
  const client = new HttpClient(route, settings);
  try {
    return await read(client);
  } catch (error) {
    return new Missing(`cannot read the ${what} of ${route.endpoint}: ${messageOf(error).trim()}`);
  } finally {
    client.close();
  }
}
