/** A NameService that uses this machine's DNS configuration. */
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { readFileSync } from 'node:fs';
import { promises as dns } from 'node:dns';
import { isIP } from 'node:net';
import type { NameService, SrvRecord } from './name-service.ts';

const RESOLV_CONF = '/etc/resolv.conf';
/** Timeout of one query. If all tries fail, the member exits and its supervisor restarts it. */
const TRY_MS = 5000;
const TRIES = 2;

export class SystemNameService implements NameService {
  readonly #resolver = new dns.Resolver({ timeout: TRY_MS, tries: TRIES });
  readonly #resolvConf: () => string;
  readonly #signal: AbortSignal | undefined;

  /** `signal` cancels the SRV queries in flight. Node cannot cancel the lookup of an address. */
  constructor(resolvConf: () => string = readResolvConf, signal?: AbortSignal) {
    this.#resolvConf = resolvConf;
    this.#signal = signal;
    signal?.addEventListener('abort', () => this.#resolver.cancel(), { once: true });
  }

  async srv(service: string, domain: string): Promise<readonly SrvRecord[]> {
    const name = `_${service}._tcp.${domain}`;
    let first: unknown;
    for (const candidate of searchNames(name, this.#resolvConf())) {
      this.#signal?.throwIfAborted();
      try {
        const records = await this.#resolver.resolveSrv(candidate);
        return records
          .toSorted((a, b) => a.priority - b.priority || a.weight - b.weight)
          .map(({ name: target, port }) => ({ target, port }));
      } catch (error) {
        first ??= error;
        if (!isUnknown(error)) break;
      }
    }
    throw new Error(`lookup ${name}: ${reason(first)}`, { cause: first });
  }

  async address(host: string): Promise<string> {
    if (isIP(host) !== 0) return host;
    try {
      return (await dns.lookup(host, { order: 'ipv4first' })).address;
    } catch (error) {
      throw new Error(`lookup ${host}: ${reason(error)}`, { cause: error });
    }
  }
}

function readResolvConf(): string {
  try {
    return readFileSync(RESOLV_CONF, 'utf8');
  } catch {
    return '';
  }
}

/**
 * Returns the names to query, in order. The system resolver applies the search list to host names, but the SRV resolver
 * does not, so it is applied here. A name with a trailing dot is absolute.
 */
export function searchNames(name: string, resolvConf: string): string[] {
  if (name.endsWith('.')) return [name.slice(0, -1)];
  let domains: string[] = [];
  let dotsMin = 1;
  for (const line of resolvConf.split('\n')) {
    const [keyword, ...words] = line.trim().split(/\s+/);
    if (keyword === 'search' || keyword === 'domain') domains = words.map((word) => word.replace(/\.$/, ''));
    const dots = keyword === 'options' ? words.map((word) => /^ndots:(\d+)$/.exec(word)?.[1]).find(Boolean) : undefined;
    if (dots !== undefined) dotsMin = Math.min(Number(dots), 15);
  }
  const extended = domains.filter((domain) => domain !== '').map((domain) => `${name}.${domain}`);
  const dots = name.split('.').length - 1;
  return dots >= dotsMin ? [name, ...extended] : [...extended, name];
}

function isUnknown(error: unknown): boolean {
  const code = codeOf(error);
  return code === 'ENOTFOUND' || code === 'ENODATA';
}

function reason(error: unknown): string {
  if (isUnknown(error)) return 'no such host';
  const code = codeOf(error);
  if (code === 'ETIMEOUT') return 'i/o timeout';
  if (code === 'EAI_AGAIN' || code === 'ECONNREFUSED' || code === 'ESERVFAIL') return `server misbehaving (${code})`;
  return messageOf(error);
}
