/** The entry point of a bcrypt thread, which runs one task at a time. */
import { parentPort } from 'node:worker_threads';
import { hashSync } from 'bcryptjs';

/** `salt` is a bcrypt salt or a complete hash. Anything after the salt is ignored. */
export interface BcryptTask {
  readonly id: number;
  readonly password: string;
  readonly salt: string;
}

export interface BcryptDone {
  readonly id: number;
  /** undefined if the salt is invalid. */
  readonly hash: string | undefined;
}

parentPort?.on('message', ({ id, password, salt }: BcryptTask) => {
  let hash: string | undefined;
  try {
    hash = hashSync(password, salt);
  } catch {
    hash = undefined;
  }
  // oxlint-disable-next-line unicorn/require-post-message-target-origin
  parentPort?.postMessage({ id, hash } satisfies BcryptDone);
});
