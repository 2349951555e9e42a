import { rmSync, writeFileSync } from 'node:fs';

const PRELOAD = new URL('shifted-date.mjs', import.meta.url).href;

/**
 * A member's wall clock, which can be stepped while it runs. The host's clock must not change, and Linux time
 * namespaces shift only the monotonic clock, so a preloaded module replaces Date instead. This only works for a
 * JavaScript server.
 */
export class WallClock {
  readonly #file: string;

  /** `file` contains the offset in milliseconds. */
  constructor(file: string) {
    this.#file = file;
  }

  get env(): Record<string, string> {
    return { NODE_OPTIONS: `--import=${PRELOAD}`, SHIFTED_DATE_FILE: this.#file };
  }

  /** Sets the clock's offset from the real time. */
  set(offsetMs: number): void {
    writeFileSync(this.#file, String(offsetMs));
  }

  reset(): void {
    rmSync(this.#file, { force: true });
  }
}
