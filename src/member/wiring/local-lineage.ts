/** Connects the backup's writer with what the data directory records about its history. */
import { keyId, NO_KEY, parseBackupKey } from '#adapters/backup/key.ts';
import type { LocalLineage } from '#adapters/backup/own-history.ts';
import type { BackupConfig } from '#adapters/config/backup-config.ts';
import { readGivenFile } from '#adapters/platform/given-files.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { redactUrl } from '#core/base/redact-url.ts';
import { DataDirectory, type DataPaths } from '../bootstrap/directory/data-directory.ts';
import { ALL, type MarkerValues } from '../bootstrap/directory/markers.ts';
import type { StaleDataCheck } from './stale-data-check.ts';

export function localLineage(
  paths: DataPaths,
  { to, earlierKeyFiles = [] }: BackupConfig,
  staleCheck: Pick<StaleDataCheck, 'beforeWriting'> | undefined,
): LocalLineage {
  const directory = new DataDirectory(new NodeFileSystem(), paths);
  const read = <Name extends 'origin' | 'backupHistory'>(
    name: Name,
    ifUnreadable?: MarkerValues[Name],
  ): MarkerValues[Name] | undefined => {
    try {
      return directory.read(name);
    } catch {
      // The start has reported an unreadable marker.
      return ifUnreadable;
    }
  };
  return {
    url: redactUrl(to),
    origin: read('origin'),
    // The marker may have limited what `superseded` replaces.
    load: () => read('backupHistory', { began: 'existing', formerIds: [] }),
    save: (record) => directory.write('backupHistory', record),
    retiredKeyIds: () =>
      earlierKeyFiles.filter((file) => file !== NO_KEY).map((file) => keyId(parseBackupKey(file, readGivenFile(file)))),
    beforeWriting: async (generations) => staleCheck?.beforeWriting(generations),
    superseded: () => {
      const superseded = directory.read('superseded');
      return superseded === undefined || superseded === ALL ? {} : superseded;
    },
  };
}
