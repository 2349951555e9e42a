/** Checks that a member's URLs in --initial-cluster match its advertised URLs. A host name matches its address. */
import { messageOf } from '#core/base/thrown.ts';
import type { Clock } from '#core/ports/clock.ts';
import { sleep } from '#server/sleep.ts';
import type { NameService } from './name-service.ts';

/** A name may resolve only once its pod is running, so lookups are retried. */
const RETRY_MS = 1000;
const TIMEOUT_MS = 30_000;

export interface MatchDeps {
  readonly names: Pick<NameService, 'address'>;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

/** Both lists contain URLs without a path. Rejects with a one-line Error that says how they differ. */
export async function checkAdvertised(
  memberName: string,
  listed: readonly string[],
  advertised: readonly string[],
  deps: MatchDeps,
): Promise<void> {
  if (isSame(listed, advertised)) return;
  const untilMs = deps.clock.monotonicMs() + TIMEOUT_MS;
  let problem: string;
  if (listed.length !== advertised.length) {
    problem = `there are ${listed.length} and ${advertised.length} of them`;
  } else {
    try {
      const resolved = [await resolveAll(listed, deps, untilMs), await resolveAll(advertised, deps, untilMs)] as const;
      if (isSame(...resolved)) return;
      problem = `resolved urls: ${resolved[1].join(',')} != ${resolved[0].join(',')}`;
    } catch (error) {
      problem = messageOf(error);
    }
  }
  const shown = (urls: readonly string[]): string => urls.map((url) => `${memberName}=${url}`).join(',');
  const missing = listed.filter((url) => !advertised.includes(url));
  if (missing.length > 0) {
    const own = advertised.join(',');
    throw new Error(
      `--initial-cluster has ${shown(missing)} but missing from --initial-advertise-peer-urls=${own} (${problem})`,
    );
  }
  const extra = advertised.filter((url) => !listed.includes(url));
  throw new Error(
    `--initial-advertise-peer-urls has ${shown(extra)} but missing from --initial-cluster=${shown(listed)}`,
  );
}

function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.toSorted().join() === b.toSorted().join();
}

async function resolveAll(urls: readonly string[], deps: MatchDeps, untilMs: number): Promise<string[]> {
  const resolved: string[] = [];
  for (const url of urls) resolved.push(await resolve(url, deps, untilMs));
  return resolved.toSorted();
}

async function resolve(text: string, { names, clock, signal }: MatchDeps, untilMs: number): Promise<string> {
  for (;;) {
    try {
      return await resolveUrl(text, names);
    } catch (error) {
      if (clock.monotonicMs() + RETRY_MS > untilMs) throw error;
      await sleep(clock, RETRY_MS, signal);
    }
  }
}

/**
 * Replaces the URL's host by its address, in the shortest spelling. As in etcd, localhost is not resolved. Rejects if the
 * lookup fails.
 */
export async function resolveUrl(text: string, names: MatchDeps['names']): Promise<string> {
  const [, scheme = '', host = '', port = ''] = /^(https?):\/\/(\[[^\]]*\]|[^:]*):(\d+)$/.exec(text) ?? [];
  if (scheme === '' || host === 'localhost') return text;
  const address = host.startsWith('[') ? host.slice(1, -1) : await names.address(host);
  const shown = address.includes(':') ? (URL.parse(`http://[${address}]`)?.hostname ?? `[${address}]`) : address;
  return `${scheme}://${shown}:${Number(port)}`;
}
