/**
 * Whether --force-new-cluster is carried out. It makes the others' data worthless, so it is refused while one of them answers; and
 * it counts for one start: left in a manifest, it would throw out whoever has joined since.
 */
import type { Entry } from '../gen/raftpb.ts';
import type { Member } from '../membership/member.ts';
import type { FileSystem } from '../ports/file-system.ts';
import type { Logger } from '../ports/logger.ts';
import type { PeerNetwork } from '../server/peers/peer-transport.ts';
import { membersIn } from '../server/raft/members-in-log.ts';
import { ALL, writeSuperseded } from './restore-records.ts';
import { removeIfThere, writeFileAtomic } from '../storage/atomic-files.ts';

/** There since a start with the flag, until one without it. */
const MARKER = 'forced-new-cluster';
const MARKER_TEXT = `--force-new-cluster was carried out. Start once without it, to use it again.\n`;
/** How often another member is asked before it counts as gone. */
const ATTEMPTS = 3;

export interface ForcedStartDeps {
  readonly files: FileSystem;
  /** The directory `member`. */
  readonly dir: string;
  readonly network: PeerNetwork;
  readonly logger: Logger;
  /** The members of the cluster that the database has. */
  readonly members: readonly Member[];
}

/**
 * For a start with the flag, by the member `self`. Rejects with an Error of one clear line while another member answers. `entries`: what the
 * log has and the database may not have yet.
 */
export async function mayForce(deps: ForcedStartDeps, self: bigint, entries: readonly Entry[]): Promise<boolean> {
  const { files, dir, logger, members } = deps;
  if (files.exists(`${dir}/${MARKER}`)) {
    logger.warn('--force-new-cluster was carried out by an earlier start, and does nothing now: leave it out');
    return false;
  }
  // One that is gone by now does not answer.
  const others = [...members, ...membersIn(entries)].filter(({ id }) => id !== self);
  const running = (await Promise.all(others.map((other) => answers(deps, other)))).find((other) => other !== undefined);
  if (running === undefined) return true;
  const { name, id, peerURLs } = running;
  throw new Error(
    `--force-new-cluster: member ${name || id.toString(16)} at ${peerURLs.join()} still runs: ` +
      `stop all other members first, or start without the flag`,
  );
}

/** After each start that went through. */
export function noteForced({ files, dir }: Pick<ForcedStartDeps, 'files' | 'dir'>, isFlagSet: boolean): void {
  const path = `${dir}/${MARKER}`;
  if (!isFlagSet) return removeIfThere(files, path);
  if (files.exists(path)) return;
  // Before the marker, so that a crash in between repeats both.
  writeSuperseded({ files, dir }, ALL);
  writeFileAtomic(files, path, Buffer.from(MARKER_TEXT));
}

/**
 * The member, if it is what answers at its URLs: by now another cluster may be there. One on a busy machine may miss a question or two, and
 * what is at stake is all of its data.
 */
async function answers({ network }: ForcedStartDeps, other: Member): Promise<Member | undefined> {
  const calls = network.calls(undefined);
  try {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const known = await calls.members(other.peerURLs).catch(() => undefined);
      if (known !== undefined) return known.members.some(({ id }) => id === other.id) ? other : undefined;
    }
    return undefined;
  } finally {
    calls.close();
  }
}
