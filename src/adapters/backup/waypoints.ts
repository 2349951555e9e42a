/**
 * Divides the backlog of an outage into log objects of bounded size, so that another interruption does not repeat the entire upload.
 *
 * An object's name holds the revision and the time at its end, which the WAL does not record. So the objects end where failed uploads
 * would have ended. Entries of an earlier term or process have no such point, and become one object.
 */
import type { Entry } from '#core/gen/raftpb.ts';
import type { RestorePoint } from './names.ts';

/** One WAL segment. Reading an object's entries scans the segment in which they begin. */
export const WAYPOINT_BYTES = 64 * 1024 ** 2;
/** Far more than the WAL holds for the backup at the default quota. The oldest point is dropped. */
const WAYPOINTS_MAX = 4096;

export class Waypoints {
  /** Ascending. */
  #points: RestorePoint[] = [];
  /** The size of the entries since the last point. */
  #bytes = 0;

  applied({ data }: Entry): void {
    this.#bytes += data.length;
  }

  /** The ends of the objects that hold the entries in (after, end]. Call with each `end` that an upload attempts to reach. */
  plan(after: RestorePoint, end: RestorePoint): RestorePoint[] {
    const earlier = this.#points.filter(
      ({ index, term }) => term === end.term && index > after.index && index < end.index,
    );
    this.#points = this.#points.filter(({ index }) => index > after.index).slice(-WAYPOINTS_MAX);
    if (end.index <= after.index) return [];
    if (this.#bytes >= WAYPOINT_BYTES) {
      this.#points.push(end);
      this.#bytes = 0;
    }
    return [...earlier, end];
  }
}
