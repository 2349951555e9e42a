import { setTimeout as sleep } from 'node:timers/promises';
import type { LockResponse } from '../../support/api-messages.ts';
import { RpcError } from '../../support/raw-client.ts';
import { text } from '../../support/values.ts';
import type { Holding, LeaseRecord } from '../history.ts';
import { grant, renew, revoke } from './leases.ts';
import type { Session } from './session.ts';

export const LOCKS = 'lock/';
/** The keys that a lock protects. Only the holder writes them, with its fencing token. */
export const FENCED = 'fenced/';
const LOCK_TIMEOUT_MS = 4000;
const CRITICAL_MS = 400;

/** Two kinds of lock: the server's lock service, and a key that is created under a lease. */
export function locks(session: Session): Promise<void> {
  return session.loop(async () => {
    const usesService = session.random.below(2) === 0;
    const name = usesService ? 'service' : 'plain';
    const lease = await grant(session, 3);
    try {
      const key = usesService ? await byService(session, lease) : await byCreation(session, lease);
      if (key !== undefined) await criticalSection(session, lease, name, key);
    } finally {
      await revoke(session, lease);
    }
  });
}

async function byService(session: Session, lease: LeaseRecord): Promise<string> {
  const request = { name: `${LOCKS}service`, lease: lease.id };
  const options = { timeoutMs: LOCK_TIMEOUT_MS };
  const { key } = await session.client.unary<LockResponse>('v3lockpb.Lock', 'Lock', request, options);
  // The server may abandon the wait and delete the key before the client learns that it has the lock.
  lease.keys.add(text(key));
  return text(key);
}

async function byCreation(session: Session, lease: LeaseRecord): Promise<string | undefined> {
  const key = `${LOCKS}plain`;
  lease.keys.add(key);
  const value = session.history.newValue();
  const { succeeded } = await session.guarded(
    { key, target: 'create', equals: 0 },
    { kind: 'put', key, value, lease: lease.id },
  );
  return succeeded === true ? key : undefined;
}

/** Holds the lock for a while. Ownership is only certain while the lease cannot have expired. */
async function criticalSection(session: Session, lease: LeaseRecord, lock: string, key: string): Promise<void> {
  const { entries = [] } = await session.range({ key });
  const [entry] = entries;
  if (entry === undefined || entry.lease !== lease.id) return;
  const fromMs = performance.now();
  if (fromMs >= validUntil(lease)) return;
  const holding: Holding = { lock, holder: session.name, token: entry.create, fromMs, untilMs: validUntil(lease) };
  session.history.holdings.push(holding);
  try {
    await writeFenced(session, lease, holding, key);
  } finally {
    // The holder releases the lock here: revoking its lease deletes the key.
    holding.untilMs = Math.min(holding.untilMs, performance.now());
  }
}

async function writeFenced(session: Session, lease: LeaseRecord, holding: Holding, key: string): Promise<void> {
  const { lock, token, fromMs } = holding;
  const guard = { key, target: 'create', equals: token } as const;
  const endMs = fromMs + session.random.below(CRITICAL_MS);
  do {
    const value = `${token} ${session.history.newValue()}`;
    const { succeeded } = await session.guarded(guard, { kind: 'put', key: `${FENCED}${lock}`, value });
    if (succeeded === false) return;
    await sleep(20);
    if (await renewed(session, lease)) holding.untilMs = validUntil(lease);
  } while (performance.now() < endMs && !session.stopped);
}

function validUntil(lease: LeaseRecord): number {
  return lease.protectedFromMs + lease.ttlMs;
}

async function renewed(session: Session, lease: LeaseRecord): Promise<boolean> {
  try {
    return await renew(session, lease);
  } catch (error) {
    if (error instanceof RpcError) return false;
    throw error;
  }
}
