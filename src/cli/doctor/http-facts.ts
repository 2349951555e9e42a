/** The facts that need no login: metrics, the command line, the clock and certificates. */
import { X509Certificate } from 'node:crypto';
import { parseMetrics } from '../../base/metrics-text.ts';
import { messageOf } from '../../base/thrown.ts';
import { parseGoDurationMs } from '../../config/go-values.ts';
import { Missing, type Certificate, type Observed, type Scrape, type VisibleFlags } from '../../doctor/facts.ts';
import { HttpClient } from '../client/http.ts';
import type { ConnectionSettings } from '../client/options.ts';
import type { Route } from '../client/routes.ts';

/** The Date header is rounded down to seconds. */
const DATE_PRECISION_MS = 1000;

export function readScrape(route: Route, settings: ConnectionSettings): Promise<Observed<Scrape>> {
  return withClient(route, settings, 'metrics', async (client) => {
    const sentMs = Date.now();
    const { body, dateMs } = await client.get('/metrics');
    const receivedMs = Date.now();
    const metrics = parseMetrics(body);
    const memberId = metrics.get('etcd_server_id')?.[0]?.labels['server_id'];
    if (memberId === undefined) throw new Error('they name no member, so it may still be opening its data');
    // A metrics port does not serve this page.
    const flags = await client
      .get('/debug/vars')
      .then((page) => visibleFlags((JSON.parse(page.body) as { cmdline: string[] }).cmdline))
      .catch(() => ({}));
    const clockOffsetMs = Number.isNaN(dateMs)
      ? new Missing('its responses have no Date header')
      : Math.max(0, dateMs - receivedMs) + Math.min(0, dateMs + DATE_PRECISION_MS - sentMs);
    return { memberId, metrics, flags, nowMs: dateMs || receivedMs, clockOffsetMs };
  });
}

/** Not the server's parser, which rejects the flags of other releases. */
function visibleFlags(words: readonly string[]): VisibleFlags {
  const values = new Map<string, string | undefined>();
  for (const [at, word] of words.entries()) {
    const [, name, value = words[at + 1]] = /^--?([\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name !== undefined) values.set(name, value);
  }
  // A configuration file replaces all flags.
  if (values.has('config-file')) return {};
  const retention = values.get('auto-compaction-retention') ?? '';
  return {
    listenClientUrls: values.get('listen-client-urls')?.split(','),
    compactionRetention: /[1-9]/.test(retention) ? retention : undefined,
    scrubIntervalMs: parseGoDurationMs(values.get('scrub-interval') ?? ''),
    backupIntervalMs: parseGoDurationMs(values.get('backup-interval') ?? ''),
  };
}

export async function readCertificates(route: Route, settings: ConnectionSettings): Promise<Observed<Certificate[]>> {
  if (!route.isTls) return [];
  return withClient(route, settings, 'certificate', async (client) =>
    (await client.certificates()).map(({ raw }) => certificateOf(raw)),
  );
}

/** Takes PEM or DER. */
export function certificateOf(bytes: Buffer): Certificate {
  const { subject, subjectAltName = '', validFrom, validTo } = new X509Certificate(bytes);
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
