/** `quorate backups --dismiss` and `--begin-anew`: an operator's decisions, which are stored at the destination. */
import { chownSync, existsSync, mkdirSync, statSync } from 'node:fs';
import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { historyOf, readHistories, stateText } from '#adapters/backup/histories.ts';
import { BEGIN_ANEW, closureText, DISMISSED } from '#adapters/backup/history-records.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import type { Owner } from '../../cluster/host.ts';
import { listGenerations } from '../../cluster/read-backup.ts';
import { assumeRights, findServiceUser, hasSystemd } from '../../cluster/service-user.ts';
import { namedGeneration } from '../undo/generation.ts';
import { BadArguments } from './command-parts.ts';

const TIMEOUT_MS = 60_000;
const DIR_MODE = 0o700;

export async function dismiss(url: string, name: string): Promise<string> {
  if (name === '') throw new BadArguments('--dismiss needs a generation, as listed by `quorate backups`');
  const generations = await listGenerations(url);
  const histories = readHistories(generations);
  const history = historyOf(histories, namedGeneration(generations, name, '--dismiss'));
  if (history?.state !== 'open') return `${name} is not open, so nothing changes.`;
  const { newest, end } = history;
  const closure = { index: end.index, by: DISMISSED };
  const record = { ...closure, name: closureText(newest.text, closure) };
  const after = generations.map((each) => (each.text === newest.text ? { ...each, closures: [record] } : each));
  if (!readHistories(after).some(({ state }) => state === 'open'))
    throw new Error(`${newest.text} belongs to the only open history of the backup, which cannot be dismissed`);
  await store(url, record.name);
  return (
    `The history of ${newest.text} is dismissed through ${stateText(end)}. It expires once that is older than ` +
    '--backup-keep. If its cluster writes again, it is open again.'
  );
}

export async function beginAnew(url: string): Promise<string> {
  await store(url, BEGIN_ANEW);
  return 'A cluster whose backup here is lost now begins a new one, within seconds. Run `quorate doctor` to confirm that.';
}

async function store(url: string, name: string): Promise<void> {
  const opened = await openObjectStore(url);
  try {
    using _rights = assumeRights(ownerOf(url));
    await opened.create(name, Readable.from([]), { signal: AbortSignal.timeout(TIMEOUT_MS) });
  } finally {
    await opened.close();
  }
}

/** The user as whom root writes to a folder: the member must own what is created, and a file server may deny root. */
function ownerOf(url: string): Owner | undefined {
  if (URL.parse(url)?.protocol !== 'file:') return undefined;
  const folder = fileURLToPath(url);
  const user = hasSystemd() ? findServiceUser() : undefined;
  if (existsSync(folder)) {
    const { uid, gid } = statSync(folder);
    return uid === user?.uid ? user : { uid, gid };
  }
  if (user === undefined) return undefined;
  try {
    mkdirSync(folder, DIR_MODE);
    chownSync(folder, user.uid, user.gid);
  } catch {
    // The user's own attempt follows, and reports the cause.
  }
  return user;
}
