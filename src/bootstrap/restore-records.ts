/** The files in `member` that say how its data relates to a backup. docs/restore-at-start.md describes them. */
import type { Superseded } from '../backup/lineage.ts';
import type { FileSystem } from '../ports/file-system.ts';
import { readFileBytes, writeFileAtomic } from '../storage/atomic-files.ts';

/** Created atomically with the data of an automatic restore, and never removed. */
export const AUTOMATIC_RESTORE = 'automatic-restore';
export const SUPERSEDED = 'supersedes-backup';

/** An operator chose this data over whatever the backup holds. The next listing replaces this with the generations' names. */
export const ALL = 'all';

export type SupersededRecord = Superseded | typeof ALL;

export interface MemberDir {
  readonly files: FileSystem;
  /** The directory `member`. */
  readonly dir: string;
}

export function encodeSuperseded(generations: SupersededRecord): string {
  return `${JSON.stringify({ generations })}\n`;
}

export function writeSuperseded({ files, dir }: MemberDir, generations: SupersededRecord): void {
  writeFileAtomic(files, `${dir}/${SUPERSEDED}`, Buffer.from(encodeSuperseded(generations)));
}

/** A missing or damaged record supersedes nothing, which can only cause a refusal. */
export function readSuperseded(member: MemberDir): SupersededRecord {
  const generations = readField(member, SUPERSEDED, 'generations');
  if (generations === ALL) return ALL;
  const entries = typeof generations === 'object' && generations !== null ? Object.entries(generations) : [];
  return Object.fromEntries(entries.filter((entry): entry is [string, number] => typeof entry[1] === 'number'));
}

export function isAutomaticRestore({ files, dir }: MemberDir): boolean {
  return files.exists(`${dir}/${AUTOMATIC_RESTORE}`);
}

/** `importCopy`: the directory in which the first start will keep a copy of the restored files. */
export function encodeAutomaticRestore(importCopy: string): string {
  return `${JSON.stringify({ importCopy })}\n`;
}

export function readImportCopy(member: MemberDir): string | undefined {
  const name = readField(member, AUTOMATIC_RESTORE, 'importCopy');
  // The caller deletes this directory.
  return typeof name === 'string' && /^etcd-original(-\d+)?$/.test(name) ? name : undefined;
}

function readField({ files, dir }: MemberDir, name: string, field: string): unknown {
  const path = `${dir}/${name}`;
  if (!files.exists(path)) return undefined;
  const text = Buffer.from(readFileBytes(files, path)).toString();
  try {
    return (JSON.parse(text) as Record<string, unknown>)[field];
  } catch {
    return undefined;
  }
}
