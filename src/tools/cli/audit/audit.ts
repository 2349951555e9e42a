/** `quorate audit`: replays a continuous backup, and prints who changed what while it does. */
import { join } from 'node:path';
import { must } from '#core/base/assert.ts';
import type { Generation } from '#adapters/backup/catalog.ts';
import { historyOf, readHistories } from '#adapters/backup/histories.ts';
import type { ObjectStore } from '#adapters/backup/object-store.ts';
import { findTarget } from '#adapters/backup/target.ts';
import { keyOfGeneration, UnconfirmedGap, withRelisting } from '#member/restore/restore-backup.ts';
import { keyOptions, keysOf, withBackupAt } from '../data/backup-commands.ts';
import { text, type Args } from '../data/command-parts.ts';
import { withLocalBackup } from '../data/local-backup.ts';
import { withTemporaryDirectory } from '../temporary-files.ts';
import { listGenerations, namedGeneration } from '../undo/generation.ts';
import { replayChain, type ChainObserver } from '../undo/replay-chain.ts';
import { snapshotPath, withLocalSource, type CommandContext } from '../undo/sources.ts';
import { isJson } from '../undo/undo-text.ts';
import { planAudit, type Period } from './plan.ts';
import { HEAD, missingText, recordOf, rowOf, summaryText, type Summary } from './report.ts';
import { selectionOf } from './selection.ts';
import { Trail } from './trail.ts';

/** Resolves to the last line of the output. If the backup lacks changes of the period, it prints that line and rejects. */
export async function audit(given: CommandContext): Promise<string> {
  const { output } = given;
  const { period, wantsKeys, wantsAuth, matches } = selectionOf(given.args);
  const args = await withSource(given.args);
  let changes = 0;
  const trail = new Trail(period, (event) => {
    if (!matches(event)) return;
    if (changes++ === 0 && !isJson(args)) output.out(HEAD);
    output.out(isJson(args) ? JSON.stringify(recordOf(event)) : rowOf(event));
  });
  const generations = await withBackupAt(text(args, 'from'), output, (store) =>
    withTemporaryDirectory('audit', (dir) => follow({ ...given, args }, store, join(dir, 'replay'), period, trail)),
  );
  if (trail.earlyEndMs !== undefined) {
    const end = new Date(trail.earlyEndMs).toISOString();
    output.error(`Warning: the backup ends at ${end}: the cluster has been idle since then, or has stopped writing it`);
  }
  const missing = trail.missing.filter(
    ({ firstRevision, lastRevision, auth }) => (wantsKeys && firstRevision <= lastRevision) || (wantsAuth && auth),
  );
  const stateOf = (state: Trail['first']): Summary['after'] => {
    const { revision, timeMs } = must(state, 'a replayed state');
    return { revision, time: new Date(timeMs).toISOString() };
  };
  const searched = { after: stateOf(trail.first), through: stateOf(trail.last), generations };
  const summary: Summary = { type: 'summary', changes, ...searched, missing };
  const lastLine = isJson(args) ? JSON.stringify(summary) : summaryText(summary);
  if (missing.length === 0) return lastLine;
  output.out(lastLine);
  throw new Error(
    `the audit is incomplete, because the backup lacks ${missing.map(missingText).join('; ')}: ` +
      'choose another period, or see `quorate backups` for other histories',
  );
}

async function withSource(given: Args): Promise<Args> {
  const args = await ('from' in given ? withLocalSource(given) : withLocalBackup(given, 'from'));
  if (snapshotPath(args) === undefined && /^\w+:\//.test(text(args, 'from'))) return args;
  throw new Error('--from needs a backup URL, which begins with file:// or s3://: a snapshot file records no writers');
}

/** Feeds the trail. Resolves to the names of the generations that it has read. */
async function follow(
  { args, output, access }: CommandContext,
  store: ObjectStore,
  workDir: string,
  period: Period,
  trail: Trail,
): Promise<string[]> {
  const keys = keyOptions(keysOf(args));
  const { signal } = new AbortController();
  const replay = { store, signal, workDir, access: await access(), whenReady: output.drained };
  const read = new Set<string>();
  let chosen: Generation | undefined;
  return withRelisting(async (damaged, isRelisted) => {
    const all = await listGenerations(store);
    chosen ??= 'generation' in args ? namedGeneration(all, text(args, 'generation')) : findTarget(all, {}).generation;
    const history = historyOf(readHistories(all), chosen);
    if (history === undefined) throw new Error(`generation ${chosen.text} holds no objects`);
    const { chains, end, hasGap } = planAudit(history.generations, period, damaged, trail.last?.index);
    if (hasGap && !isRelisted) throw new UnconfirmedGap();
    if (chains.length === 0)
      throw new Error([...damaged.values(), `the history of ${chosen.text} has no intact snapshot`].join('; '));
    // A missing key fails the command before the first replay.
    const keyed = chains.map((chain) => ({ chain, key: keyOfGeneration(chain.generation, keys) }));
    for (const { chain, key } of keyed) {
      const observe: ChainObserver = (state, entry, timeMs) =>
        entry === undefined
          ? trail.begin(state, chain.snapshot.end)
          : trail.applied(state, entry, must(timeMs, "an entry's time"));
      read.add(chain.generation.text);
      await replayChain({ ...replay, key, observe }, chain);
    }
    trail.finish(end, Date.now());
    for (const problem of damaged.values()) output.error(`Warning: ${problem}`);
    return [...read];
  });
}
