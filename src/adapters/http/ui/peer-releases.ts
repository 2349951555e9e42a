/** Finds the other members' releases in their metrics, because Status reports only the version of etcd's API. */
import type { Clock } from '#core/ports/clock.ts';

const REFRESH_MS = 10_000;
const RELEASE = /^quorate_build_info\{version="([^"]{1,64})"\}/m;

type Scrape = (url: string, timeoutMs: number) => Promise<string>;

export class PeerReleases {
  readonly #clock: Clock;
  readonly #scrape: Scrape;
  readonly #byUrl = new Map<string, { readonly askedMs: number; release: string | undefined }>();

  constructor(clock: Clock, scrape: Scrape) {
    this.#clock = clock;
    this.#scrape = scrape;
  }

  /** Returns the release seen last, and refreshes it in the background, so that a slow scrape delays no status. */
  of(url: string): string | undefined {
    const nowMs = this.#clock.monotonicMs();
    for (const [each, { askedMs }] of this.#byUrl) if (nowMs - askedMs > 2 * REFRESH_MS) this.#byUrl.delete(each);
    const known = this.#byUrl.get(url);
    if (known === undefined || nowMs - known.askedMs >= REFRESH_MS) {
      const asked = { askedMs: nowMs, release: known?.release };
      this.#byUrl.set(url, asked);
      this.#scrape(url, REFRESH_MS).then(
        (metrics) => (asked.release = RELEASE.exec(metrics)?.[1]),
        () => (asked.release = undefined),
      );
    }
    return known?.release;
  }
}
