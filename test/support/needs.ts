/**
 * What tests need from the machine. A test is skipped with `skipIf(lacks(ETCD))`, or with `skip(lacks(ETCD))` in its
 * body. The summary of the run prints each reason once.
 */
import { spawnSync } from 'node:child_process';
import { fixedRelease } from '#core/membership/etcd-releases.ts';
import { findProgram } from './find-program.ts';
import { etcdBinDir, etcdIsAtLeast, etcdVersion, NO_ETCD } from './real-etcd.ts';

export interface Need {
  /** Why the machine does not meet the need, or undefined if it does. */
  (): string | undefined;
  /** CI does not supply it, so its absence is no failure there. */
  readonly isOptional?: boolean;
}

/** Reports the first need that the machine does not meet. With CI=true it throws, unless that need is optional. */
export function lacks(...needs: readonly Need[]): boolean {
  for (const need of needs) {
    const reason = need();
    if (reason === undefined) continue;
    if (process.env['CI'] === 'true' && need.isOptional !== true) throw new Error(`required with CI=true: ${reason}`);
    console.info(`skipped: ${reason}`);
    return true;
  }
  return false;
}

export function need(what: string, isMet: () => boolean): Need {
  return () => (isMet() ? undefined : `needs ${what}`);
}

export function optional(need: Need): Need {
  return Object.assign(() => need(), { isOptional: true });
}

export function program(name: string): Need {
  return need(`${name} on the PATH`, () => findProgram(name) !== undefined);
}

/** A permission or a kernel feature, which the machine has if the command succeeds. */
export function ability(what: string, file: string, ...args: string[]): Need {
  return need(what, () => spawnSync(file, args).status === 0);
}

export const LINUX: Need = need('Linux', () => process.platform === 'linux');
/** quorate begins no mix with another one while authentication is on. */
export const FIXED_ETCD: Need = optional(
  need('a recent etcd in ETCD_BIN_DIR', () => fixedRelease(etcdVersion()) === undefined),
);
export const ROOT: Need = need('root', () => process.geteuid?.() === 0);
export const ETCD: Need = () => (etcdBinDir() === undefined ? NO_ETCD : undefined);
/** grpc-js differs from etcd on the wire (ADR 3). */
export const OWN_TRANSPORT: Need = optional(
  need('the default transport', () => process.env['QUORATE_TRANSPORT'] !== 'grpc-js'),
);

/** An etcd of this series (`3.6`) or a later one. CI has only 3.5. */
export function etcdSince(series: string): Need {
  return optional(() => ETCD() ?? need(`etcd ${series} or later in ETCD_BIN_DIR`, () => etcdIsAtLeast(series))());
}
