/** The markers by which a restored cluster's writer later records what it has replaced. */
import type { Generation } from '#adapters/backup/catalog.ts';
import { contenders, historyOf, readHistories } from '#adapters/backup/histories.ts';
import { locationOf } from '#adapters/backup/local-record.ts';
import { clusterTagOf } from '#adapters/backup/names.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import type { Markers } from '../bootstrap/directory/markers.ts';

/**
 * For a restore of `revision` from `source`, which is one of `generations`. It replaces the current history, also if the
 * state is from an earlier one. Among rivals it replaces only its source: the choice of one does not give up the others.
 */
export function ancestryOf(
  generations: readonly Generation[],
  source: Generation,
  revision: number,
  url: string | undefined,
): Pick<Markers, 'origin' | 'backupHistory'> {
  const histories = readHistories(generations);
  const own = historyOf(histories, source);
  const replaced = contenders(histories).length > 1 ? histories.filter((history) => history === own) : histories;
  const replaces = Object.fromEntries(replaced.map(({ newest, end }) => [newest.text, end.revision]));
  const lastRevision = own?.end.revision ?? revision;
  // The writer looks for one of these generations before it writes, and ignores a newest one that has only log objects.
  replaces[source.text] = lastRevision;
  return {
    origin: { clusterTag: clusterTagOf(source.name), revision, lastRevision },
    backupHistory: { began: 'restored', replaces, location: url && locationOf(redactUrl(url)) },
  };
}
