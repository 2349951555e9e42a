/** --discovery-srv: finds the initial members in the SRV records of a domain (etcd-behaviour §6.2). */
import { asError, messageOf } from '#core/base/thrown.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { NameService } from './name-service.ts';

export interface SrvQuery {
  readonly domain: string;
  /** Suffix of the service name, appended after a dash unless it is empty. */
  readonly serviceName: string;
  /** This member's name. The others are numbered until they publish their own names. */
  readonly memberName: string;
  /** This member's advertised peer URLs. A record that resolves to one of these addresses is this member's. */
  readonly advertised: readonly AdvertisedUrl[];
}

export interface AdvertisedUrl {
  readonly text: string;
  readonly secure: boolean;
  readonly host: string;
  readonly port: number;
}

const SERVICES = [
  { scheme: 'https', service: 'etcd-server-ssl' },
  { scheme: 'http', service: 'etcd-server' },
] as const;

/**
 * Returns the initial members in the format of --initial-cluster. The TLS and plaintext records are combined. Rejects
 * with a one-line Error if neither kind is found.
 */
export async function clusterFromSrv(query: SrvQuery, names: NameService, logger: Logger): Promise<string> {
  const { domain, serviceName, memberName } = query;
  const found: string[] = [];
  const errors: Error[] = [];
  for (const { scheme, service: base } of SERVICES) {
    const service = serviceName === '' ? base : `${base}-${serviceName}`;
    const result = await membersOfService(query, scheme, service, names).catch((error: unknown) => asError(error));
    const entries = result instanceof Error ? [] : result;
    if (result instanceof Error) errors.push(result);
    found.push(...entries);
    logger.info(`get cluster for ${base} SRV`, {
      'service-scheme': scheme,
      'service-name': service,
      'server-name': memberName,
      'discovery-srv': domain,
      'found-cluster': entries,
      ...(result instanceof Error && { error: result.message }),
    });
  }
  const error = errors.map(({ message }) => message).join('; ');
  if (found.length === 0 && error !== '') throw new Error(error);
  if (error !== '') logger.warn('failed to resolve during SRV discovery', { error });
  if (!found.some((entry) => entry.startsWith(`${memberName}=`))) {
    throw new Error(`cannot find local etcd member ${JSON.stringify(memberName)} in SRV records`);
  }
  return found.join(',');
}

/**
 * The members listed for one service. Skips a record whose host does not resolve, or that names this member with a
 * different scheme.
 */
async function membersOfService(
  query: SrvQuery,
  scheme: string,
  service: string,
  names: NameService,
): Promise<string[]> {
  const { memberName, advertised, domain } = query;
  const own = new Map<string, AdvertisedUrl>();
  for (const url of advertised) own.set(`${await names.address(url.host)} ${url.port}`, url);
  const records = await names.srv(service, domain).catch((error: unknown) => {
    throw failed(service, error);
  });
  const entries: string[] = [];
  let unnamed = 0;
  let problem: unknown;
  for (const { target, port } of records) {
    const host = target.replace(/\.$/, '');
    const address = await names.address(target).catch((error: unknown) => void (problem = error));
    if (address === undefined) continue;
    const self = own.get(`${address} ${port}`);
    const name = self === undefined ? String(unnamed++) : memberName;
    const url = `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`;
    if (self === undefined || self.secure === (scheme === 'https')) entries.push(`${name}=${url}`);
    else {
      const text = `bootstrap at ${url} from DNS for ${service} has scheme mismatch with expected peer ${self.text}`;
      problem = new Error(text);
    }
  }
  if (entries.length === 0 && problem !== undefined) throw failed(service, problem);
  return entries;
}

function failed(service: string, cause: unknown): Error {
  return new Error(`error querying DNS SRV records for _${service} ${messageOf(cause)}`, { cause });
}
