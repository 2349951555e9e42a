/** Lets the transfer of a database image overlap with its verification. */
import { EMPTY } from '#core/base/bytes.ts';
import type { Clock } from '#core/ports/clock.ts';
import { endsWithin } from '../sleep.ts';
import type { DatabaseImage } from '../state/snapshot-source.ts';

/** The interval between two bytes while the verification is awaited. A receiver gives up after 30 s of silence. */
const TRICKLE_MS = 5000;

/**
 * Yields the image's last byte only once it has passed its verification, and throws otherwise. A receiver neither opens
 * nor keeps an incomplete snapshot.
 */
export async function* verifiedChunks(image: DatabaseImage, clock: Clock): AsyncGenerator<Uint8Array> {
  let hasFailed = false;
  const ended = image.isVerified.then((isVerified) => void (hasFailed = !isVerified));
  let last = EMPTY;
  for await (const chunk of image.pieces()) {
    if (hasFailed) break;
    if (last.length > 0) yield last;
    last = chunk;
  }
  for (; last.length > 1 && !(await endsWithin(clock, TRICKLE_MS, ended)); last = last.subarray(1)) {
    yield last.slice(0, 1);
  }
  if (!(await image.isVerified)) throw new Error('the database has not passed its verification');
  yield last;
}
