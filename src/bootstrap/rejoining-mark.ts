/**
 * The file `member/rejoining`. It records across restarts that this member has or may have lost its log, and has not
 * caught up with a leader yet (docs/raft.md, "Members without data").
 */
import { dirname, join } from 'node:path';
import { utf8Encode } from '../base/utf8.ts';
import type { FileSystem } from '../ports/file-system.ts';
import type { LogPosition, RejoiningOptions } from '../raft/types.ts';
import { readFileBytes, writeFileAtomic } from '../storage/atomic-files.ts';

function pathIn(dataDir: string): string {
  return join(dataDir, 'member', 'rejoining');
}

const LEARNER = 'learner';
const VOTER = 'voter';
const OTHER_OF_TWO = 'voter beside ';
/** Prefixes the role if the loss is not certain. */
const NEW = 'new ';
const ROLLED_BACK = /^rolled back in term (\d+)(?:, from entry (\d+) of term (\d+))?$/;

/** Durable when it returns. A joining member must call it before it creates the WAL. */
export function markRejoining(files: FileSystem, dataDir: string, rejoining: RejoiningOptions): void {
  const { isCertain, isLearner, otherOfTwo } = rejoining;
  const text = isLearner ? LEARNER : otherOfTwo === undefined ? VOTER : `${OTHER_OF_TWO}${otherOfTwo.toString(16)}`;
  writeFileAtomic(files, pathIn(dataDir), utf8Encode(isCertain ? text : `${NEW}${text}`));
}

/** Durable when it returns. Earlier releases read this text as a voter that has lost its log, which is safe. */
export function markRolledBack(files: FileSystem, dataDir: string, term: number, discardedEnd?: LogPosition): void {
  const from = discardedEnd === undefined ? '' : `, from entry ${discardedEnd.index} of term ${discardedEnd.term}`;
  writeFileAtomic(files, pathIn(dataDir), utf8Encode(`rolled back in term ${term}${from}`));
}

/** Reads the mark. Earlier releases stored the number of voters, not the other voter's ID: that grants no vote. */
export function rejoiningMark(files: FileSystem, dataDir: string): RejoiningOptions | undefined {
  const path = pathIn(dataDir);
  if (!files.exists(path)) return undefined;
  const content = Buffer.from(readFileBytes(files, path)).toString();
  const [, term, endIndex, endTerm] = ROLLED_BACK.exec(content) ?? [];
  if (term !== undefined) {
    const discardedEnd = endIndex === undefined ? undefined : { index: Number(endIndex), term: Number(endTerm) };
    return { isCertain: true, isLearner: false, otherOfTwo: undefined, rollbackTerm: Number(term), discardedEnd };
  }
  const isCertain = !content.startsWith(NEW);
  const text = isCertain ? content : content.slice(NEW.length);
  const otherOfTwo = text.startsWith(OTHER_OF_TWO) ? BigInt(`0x${text.slice(OTHER_OF_TWO.length)}`) : undefined;
  const rejoining = { isCertain, isLearner: text === LEARNER, otherOfTwo };
  return { ...rejoining, onCertain: () => markRejoining(files, dataDir, { ...rejoining, isCertain: true }) };
}

/**
 * Durable when it returns. A mark that reappeared after a power loss would stop this member from voting although it has
 * its log. If the others cannot win an election without it, that would be permanent.
 */
export function removeRejoiningMark(files: FileSystem, dataDir: string): void {
  const path = pathIn(dataDir);
  if (!files.exists(path)) return;
  files.remove(path);
  files.syncDir(dirname(path));
}
