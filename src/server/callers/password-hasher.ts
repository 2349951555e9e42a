import type { Requester } from './fair-semaphore.ts';

/** Runs bcrypt, which is slow by design, off the main thread so that it delays no other request. */
export interface PasswordHasher {
  /** Hashes a new password. Rejects with an EtcdError if the password is too long or too many requests are waiting. */
  hash(password: string, caller?: Requester): Promise<Uint8Array>;
  /** Whether the hash is of this password. Rejects with TooManyRequests if too many wait, or with Canceled. */
  matches(username: string, password: string, hash: Uint8Array, caller?: Requester): Promise<boolean>;
  /** For unknown users: takes as long as matches(), so that timing does not reveal whether a user exists. */
  pretend(username: string, password: string, caller?: Requester): Promise<void>;
  /** Stops the hasher's threads. */
  stop(): Promise<void>;
}
