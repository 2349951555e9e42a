/**
 * Runs bcrypt on dedicated threads, because WAL syncs need libuv's pool. Results are cached, so that a client's
 * repeated logins cost one bcrypt. Logins wait round-robin by connection, so that one client's guesses do not delay
 * the others.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { LRUCache } from 'lru-cache';
import { hashSync } from 'bcryptjs';
import { Code, EtcdError, etcdError } from '#core/base/etcd-error.ts';
import { FairSemaphore, type Requester } from '#server/callers/fair-semaphore.ts';
import type { PasswordHasher } from '#server/callers/password-hasher.ts';
import type { BcryptApi } from './bcrypt-worker.ts';
import { WorkerClient } from './worker-client.ts';
import { workerUrl } from './worker-url.ts';

export interface BcryptOptions {
  /** The base-2 logarithm of the number of rounds, 4 to 31. */
  readonly cost: number;
  readonly threads?: number;
  /** Limit on the memory of waiting requests. */
  readonly waitingBytesMax?: number;
}

const PASSWORD_BYTES_MAX = 72;
const SALT_BYTES = 16;
const THREADS_MAX = 4;
/** About 16,000 ordinary logins. */
const WAITING_BYTES_MAX = 32 * 1024 ** 2;
/**
 * Size of each result cache. Right and wrong passwords are cached separately, so that guesses cannot evict valid
 * logins.
 */
const REMEMBERED_MAX = 4096;

const NO_CALLER: Requester = { cancelled: false };

type Thread = WorkerClient<BcryptApi>;

export class BcryptHasher implements PasswordHasher {
  readonly #cost: number;
  /** One slot for each thread. */
  readonly #slots: FairSemaphore;
  readonly #threads = new Set<Thread>();
  readonly #secret = randomBytes(32);
  readonly #right = new LRUCache<string, true>({ max: REMEMBERED_MAX });
  readonly #wrong = new LRUCache<string, true>({ max: REMEMBERED_MAX });
  /** Running checks, which identical requests share. Waiting ones are not shared, so that the queue bounds them all. */
  readonly #checks = new Map<string, Promise<boolean>>();
  #isStopped = false;

  constructor(options: BcryptOptions) {
    this.#cost = options.cost;
    this.#slots = new FairSemaphore({
      slots: options.threads ?? Math.max(1, Math.min(THREADS_MAX, availableParallelism() - 1)),
      waitingBytesMax: options.waitingBytesMax ?? WAITING_BYTES_MAX,
      nowMs: () => performance.now(),
    });
  }

  async hash(password: string, caller = NO_CALLER): Promise<Uint8Array> {
    if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX) throw passwordTooLong();
    const hash = await this.#slots.run(caller, () => this.#compute(password, newSalt(this.#cost)));
    if (hash === undefined) throw new Error('bcrypt refused a salt that was made here');
    return Buffer.from(hash, 'latin1');
  }

  matches(username: string, password: string, hash: Uint8Array, caller = NO_CALLER): Promise<boolean> {
    const text = Buffer.from(hash).toString('latin1');
    const key = this.#keyOf(username, password, text);
    return this.#known(key) ?? this.#slots.run(caller, () => this.#known(key) ?? this.#check(password, text, key));
  }

  async pretend(username: string, password: string, caller = NO_CALLER): Promise<void> {
    await this.matches(username, password, Buffer.from(dummyHash(this.#cost), 'latin1'), caller);
  }

  /** The running tasks fail with Stopped, and then each waiting one. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#threads].map((thread) => thread.terminate(etcdError('Stopped'))));
  }

  #known(key: string): Promise<boolean> | undefined {
    if (this.#right.get(key)) return Promise.resolve(true);
    if (this.#wrong.get(key)) return Promise.resolve(false);
    return this.#checks.get(key);
  }

  #check(password: string, hash: string, key: string): Promise<boolean> {
    const result = this.#compute(seenByBcrypt(password), hash)
      .then((computed) => {
        const isRight = computed !== undefined && equalTexts(computed, hash);
        (isRight ? this.#right : this.#wrong).set(key, true);
        return isRight;
      })
      .finally(() => this.#checks.delete(key));
    this.#checks.set(key, result);
    return result;
  }

  /**
   * The cache key is an HMAC. It reveals nothing about the password without the secret, which never leaves this
   * process.
   */
  #keyOf(username: string, password: string, hash: string): string {
    return createHmac('sha256', this.#secret)
      .update(JSON.stringify([username, hash, password]))
      .digest('base64');
  }

  /** Call only in a slot. */
  async #compute(password: string, salt: string): Promise<string | undefined> {
    if (this.#isStopped) throw etcdError('Stopped');
    return this.#idleThread().call({ password, salt }).result;
  }

  #idleThread(): Thread {
    for (const thread of this.#threads) if (thread.pendingCalls === 0) return thread;
    try {
      return this.#startThread();
    } catch (error) {
      // A thread that already runs takes the task after its own.
      const [busy] = this.#threads;
      if (busy === undefined) throw error;
      return busy;
    }
  }

  #startThread(): Thread {
    const thread: Thread = new WorkerClient(workerUrl(import.meta.url, './bcrypt-worker.ts'), {
      name: 'bcrypt',
      rejectsEarly: true,
      onExit: () => this.#threads.delete(thread),
    });
    this.#threads.add(thread);
    return thread;
  }
}

/** bcrypt of a password on the calling thread. */
export function bcryptNow(password: string, cost: number): Uint8Array {
  if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX) throw passwordTooLong();
  return Buffer.from(hashSync(password, newSalt(cost)), 'latin1');
}

function passwordTooLong(): EtcdError {
  return new EtcdError(Code.Unknown, `bcrypt: password length exceeds ${PASSWORD_BYTES_MAX} bytes`);
}

const BCRYPT_ALPHABET = './ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';

/**
 * Returns a salt of version 2a, which etcd writes. Its 16 bytes take 22 characters, of which the last holds only two
 * bits.
 */
function newSalt(cost: number): string {
  const bytes = randomBytes(SALT_BYTES);
  let bits = 0n;
  for (const byte of bytes) bits = (bits << 8n) | BigInt(byte);
  bits <<= 4n;
  let text = '';
  for (let i = 21; i >= 0; i--) text += BCRYPT_ALPHABET[Number((bits >> BigInt(6 * i)) & 63n)];
  return `${prefixOf(cost)}${text}`;
}

/** A well-formed hash that matches no password. */
function dummyHash(cost: number): string {
  return `${prefixOf(cost)}${'.'.repeat(53)}`;
}

function prefixOf(cost: number): string {
  return `$2a$${String(cost).padStart(2, '0')}$`;
}

/**
 * Truncates the password to about what bcrypt reads. Copies it, because a slice would keep the whole string in memory.
 */
function seenByBcrypt(password: string): string {
  // Keep a few extra characters, so that the cut cannot split a surrogate pair within those bytes.
  if (password.length <= PASSWORD_BYTES_MAX + 8) return password;
  return Buffer.from(password.slice(0, PASSWORD_BYTES_MAX + 8)).toString();
}

/**
 * Compares in constant time. Ignores the version prefix, because bcryptjs may return a different but equivalent one.
 */
function equalTexts(computed: string, stored: string): boolean {
  const a = Buffer.from(computed.slice(3), 'latin1');
  const b = Buffer.from(stored.slice(3), 'latin1');
  return a.length === b.length && timingSafeEqual(a, b);
}
