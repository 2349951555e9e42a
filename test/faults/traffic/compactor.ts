import { setTimeout as sleep } from 'node:timers/promises';
import type { Session } from './session.ts';

const EVERY_MS = 250;
const KEPT_REVISIONS = 60;

/**
 * Compacts repeatedly, sometimes physically. It never compacts beyond `watchedTo`, because a lagging watch would then
 * legitimately lose events and could not be checked against the history.
 */
export function compactions(session: Session, watchedTo: () => number): Promise<void> {
  const { random } = session;
  let newest = 0;
  return session.loop(async () => {
    await sleep(EVERY_MS + random.below(2 * EVERY_MS));
    // Never compact the latest revision, so that HashKV can still be compared.
    const revision = watchedTo() - 1 - random.below(KEPT_REVISIONS);
    if (revision <= newest) return;
    newest = revision;
    await session.compact(revision, random.below(3) === 0);
  });
}
