/** The table of the states in which a start can find a data directory, and the steps that it takes from each. */
import { DataDirectory as Directory } from '#member/bootstrap/directory/data-directory.ts';
import type { Markers } from '#member/bootstrap/directory/markers.ts';
import type { Platform, StateDeps } from '#member/bootstrap/member-state.ts';
import { markSnapshotInWal } from '#member/bootstrap/open-log.ts';
import type { Member } from '#core/membership/member.ts';
import { importHere } from '#member/migrate/import-database.ts';
import { NO_PEERS } from '#server/peers/no-peers.ts';
import type { PeerNetwork } from '#server/peers/peer-transport.ts';
import { commitIncoming, storeIncoming } from '#member/snapshot/incoming-snapshot.ts';
import { writeFileAtomic } from '#adapters/storage/atomic-files.ts';
import { DATABASE_FILE, FORMAT_1_FILE, TO_ETCD_MARKER } from '#adapters/storage/database-files.ts';
import {
  confStateOf,
  DATA_DIR,
  DATABASE_DIR,
  DataDirectory,
  inPieces,
  leaderSnapshot,
  WAL_DIR,
} from './data-directory.ts';
import { config } from '../../adapters/config/run.ts';

const DATABASE = `${DATABASE_DIR}/${DATABASE_FILE}`;
/** The content of a damaged database's file. */
const DAMAGED = 0xff;
const confState = confStateOf(1n, 2n, 3n);
const members = ['a', 'b', 'c'].map((name, at): Member => ({
  id: BigInt(at + 1),
  name,
  peerURLs: [`http://${name}:2380`],
  clientURLs: [`http://${name}:2379`],
  isLearner: false,
}));

/** The verification and the conversion from format 1 are stubs, because the databases are in memory. */
export class CheckedDirectory extends DataDirectory {
  override get platform(): Platform {
    const { files } = this;
    const { openBackend } = super.platform;
    return {
      ...super.platform,
      verifier: {
        restoreMetaPage: () => false,
        verifyFile: async (path) =>
          files.bytesOf(path)[0] === DAMAGED ? { file: 'database', fault: 'bad' } : undefined,
        begin: () => undefined,
      },
      importDatabase: async (options) => {
        if (options.format === 1) writeFileAtomic(files, options.target, files.bytesOf(options.source));
        else await importHere(files, (path) => openBackend(path, false))(options);
      },
    };
  }

  get real(): Directory {
    return new Directory(this.files, { dataDir: DATA_DIR });
  }
}

type Part = (directory: DataDirectory) => unknown;

const noDatabaseDir: Part = ({ files }) => files.removeDir(DATABASE_DIR);
const noMemberDir: Part = ({ files }) => {
  for (const dir of [DATABASE_DIR, WAL_DIR, `${DATA_DIR}/member`]) files.removeDir(dir);
};
const wal: Part = (directory) => directory.writeLog({ term: 2, vote: 2n, commit: 5 }, [1, 1, 1, 2, 2]);
/** The log now begins at entry 10, so it cannot rebuild the database. */
const compacted: Part = (directory) => markSnapshotInWal(directory.walOptions(), { index: 10, term: 2, confState });
const truncatedWal: Part = ({ files }) => {
  const path = `${WAL_DIR}/${files.list(WAL_DIR).find((name) => name.endsWith('.wal'))}`;
  writeFileAtomic(files, path, files.bytesOf(path).subarray(0, 100));
};
const databaseAt =
  (index: number): Part =>
  (directory) =>
    directory.writeDatabase(index, index > 3 ? 2 : Math.min(index, 1), index === 0 ? confStateOf() : confState);
const database = databaseAt(3);
const damagedDatabase: Part = ({ files }) => writeFileAtomic(files, DATABASE, Uint8Array.of(DAMAGED));
const format1: Part = ({ files }) => files.rename(DATABASE, `${DATABASE_DIR}/${FORMAT_1_FILE}`);
const etcdDatabaseAt =
  (index: number, term: number): Part =>
  ({ files }) =>
    writeFileAtomic(files, `${DATABASE_DIR}/db`, leaderSnapshot({ index, term, confState }).database);
const etcdDatabase = etcdDatabaseAt(3, 1);
const converted: Part = ({ files }) => writeFileAtomic(files, `${DATABASE_DIR}/${TO_ETCD_MARKER}`, new Uint8Array());
const snapshot: Part = async ({ files }) => {
  const sent = leaderSnapshot({ index: 10, term: 2, confState });
  await storeIncoming(files, DATABASE_DIR, sent.metadata, inPieces(sent.database, 1 << 16));
  commitIncoming(files, DATABASE_DIR, sent.metadata);
};
const marked =
  (markers: Markers): Part =>
  ({ files }) =>
    new Directory(files, { dataDir: DATA_DIR }).writeMarkers(markers);
const rejoining = marked({ rejoining: { isCertain: true } });
const peers = marked({ peers: { memberId: 1n, clusterId: 9n, members } });
const repair = (which: 'pending' | 'rejoining', step?: 'replacing' | 'discarding-log'): Part =>
  marked({ repairs: { detections: 1, recentMs: [], repairs: {}, [which]: { file: 'database', fault: 'bad', step } } });

const FORCE = ['--force-new-cluster'];
const THREE = [
  '--name=a',
  '--initial-advertise-peer-urls=http://a:2380',
  `--initial-cluster=${members.map(({ name, peerURLs }) => `${name}=${peerURLs.join()}`).join()}`,
];
const JOIN = [...THREE, '--initial-cluster-state=existing'];

/** The other two members are healthy. */
const network: PeerNetwork = {
  ...NO_PEERS,
  calls: () => ({
    ...NO_PEERS.calls(undefined),
    members: () => Promise.resolve({ clusterId: 9n, members }),
    versions: () => Promise.resolve({ server: '3.7.4', cluster: '3.7.0', storage: undefined }),
  }),
};
/** The backup is empty. test/integration/backup/interrupted-restore.long.test.ts covers a real restore. */
const restorer = { cleanUp: () => {}, restore: () => Promise.resolve() };
const checkBackup = (): Promise<void> => Promise.resolve();
const askRecord = (): Promise<'existing'> => Promise.resolve('existing');

export interface StartCase {
  readonly parts: readonly Part[];
  readonly flags?: readonly string[];
  readonly deps?: Partial<StateDeps>;
  readonly steps: string;
  /** The start is refused after `steps`. */
  readonly refusal?: RegExp;
}

export const START_STATES: Readonly<Record<string, StartCase>> = {
  empty: { parts: [noDatabaseDir], steps: 'create check open-database bootstrap' },
  'empty, without member/': { parts: [noMemberDir], steps: 'create lock-member check open-database bootstrap' },
  'empty, joining': { parts: [], flags: JOIN, deps: { network }, steps: 'check open-database join' },
  'empty, with an empty backup': {
    parts: [noDatabaseDir],
    deps: { restorer },
    steps: 'clean-up restore create check open-database bootstrap',
  },
  'empty, with a backup and peers': {
    parts: [],
    flags: JOIN,
    deps: { restorer, network },
    steps: 'clean-up check open-database join',
  },
  'empty, recorded in the ConfigMap': {
    parts: [],
    flags: THREE,
    deps: { askRecord, network },
    steps: 'ask-record check open-database join',
  },
  'empty, with an unused backup destination': {
    parts: [noDatabaseDir],
    deps: { checkBackup },
    steps: 'check-backup create check open-database bootstrap',
  },
  'an unused database, with a backup': {
    parts: [databaseAt(0)],
    deps: { restorer },
    steps: 'clean-up open-database restore check open-database bootstrap',
  },
  'a join that created no WAL': {
    parts: [rejoining],
    flags: JOIN,
    deps: { network },
    steps: 'check open-database join',
  },
  stopped: { parts: [wal, database], steps: 'check open-database reopen' },
  'stopped, with a backup and a ConfigMap': {
    parts: [wal, database],
    deps: { restorer, askRecord },
    steps: 'clean-up check open-database reopen',
  },
  killed: { parts: [wal, database, marked({ running: 1 })], steps: 'verify open-database reopen' },
  rejoining: { parts: [wal, database, rejoining], steps: 'check open-database reopen' },
  diverged: { parts: [wal, database, marked({ diverged: 'x' })], flags: FORCE, steps: '', refusal: /conflicts with/ },
  'format 1, rejoining': { parts: [wal, database, format1, rejoining], steps: 'upgrade check open-database reopen' },
  "etcd's": { parts: [wal, etcdDatabase], steps: 'migrate check open-database reopen' },
  'both databases': { parts: [wal, database, etcdDatabaseAt(5, 2)], steps: 'check open-database reopen' },
  'an interrupted to-etcd': { parts: [wal, database, etcdDatabase, converted], steps: 'check open-database reopen' },
  'a copied database': {
    parts: [wal, database, etcdDatabase],
    steps: 'check open-database',
    refusal: /snapshot restore/,
  },
  'a stored snapshot': { parts: [wal, database, snapshot, rejoining], steps: 'check open-database await-snapshot' },
  'an installed snapshot': {
    parts: [wal, compacted, databaseAt(10), snapshot],
    steps: 'check open-database discard-snapshot reopen',
  },
  'forced while rejoining': {
    parts: [wal, database, rejoining, marked({ compared: 'lacking' })],
    flags: FORCE,
    steps: 'check open-database force',
  },
  'forced with a stored snapshot': {
    parts: [wal, database, snapshot],
    flags: FORCE,
    steps: 'check install-snapshot open-database discard-snapshot force',
  },
  'forced before': {
    parts: [wal, database, rejoining, marked({ forced: true })],
    flags: FORCE,
    steps: 'check open-database reopen',
  },
  'no longer forced': { parts: [wal, database, marked({ forced: true })], steps: 'check open-database reopen' },
  'forced while a repair awaits the leader': {
    parts: [wal, rejoining, repair('rejoining', 'replacing')],
    flags: FORCE,
    steps: 'check read-wal open-database',
    refusal: /no peer has replaced it/,
  },
  'no WAL': {
    parts: [database],
    deps: { restorer },
    steps: 'clean-up open-database check open-database',
    refusal: /its WAL in .* is not/,
  },
  'no database, the whole WAL': { parts: [wal], steps: 'check read-wal open-database reopen' },
  'no database, with peers': {
    parts: [wal, compacted, peers],
    deps: { network },
    steps: 'repair open-database await-state',
  },
  'no database and no source': { parts: [wal, compacted], steps: 'check read-wal', refusal: /is gone/ },
  'emptied during a restart for a repair': {
    parts: [],
    deps: { restorer, config: { ...config([`--data-dir=${DATA_DIR}`]), isRepairRestart: true } },
    steps: '',
    refusal: /has disappeared/,
  },
  'emptied while a repair was open': {
    parts: [repair('pending', 'replacing')],
    steps: 'check forget-repair open-database bootstrap',
  },
  'killed with a damaged database, the whole WAL': {
    parts: [wal, damagedDatabase, marked({ running: 1 })],
    steps: 'verify read-wal open-database reopen',
  },
  'a false alarm': { parts: [wal, database, repair('pending')], steps: 'repair open-database reopen' },
  'a damaged database, the whole WAL': {
    parts: [wal, damagedDatabase, repair('pending')],
    steps: 'repair read-wal open-database reopen',
  },
  'a damaged database, with peers': {
    parts: [wal, compacted, damagedDatabase, peers, repair('pending')],
    deps: { network },
    steps: 'repair open-database await-state',
  },
  'giving up the log': {
    parts: [wal, compacted, peers, repair('pending', 'discarding-log')],
    deps: { network },
    steps: 'repair read-wal open-database reopen',
  },
  'giving up the log while rejoining': {
    parts: [wal, compacted, peers, rejoining, repair('pending', 'discarding-log')],
    deps: { network },
    steps: 'repair read-wal open-database reopen',
  },
  'a truncated WAL, with peers': {
    parts: [wal, truncatedWal, database, peers],
    deps: { network },
    steps: 'check open-database reopen recover open-database reopen',
  },
};
