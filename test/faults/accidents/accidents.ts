/** What happens to the members. A round pairs each accident with an outage of the destination, or with none. */
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pick } from '../../support/pick.ts';
import { eventually, until } from '../../support/until.ts';
import { keysOfDirectory } from './backup.ts';
import { ensure, ensureHas, keysIn } from './ledger.ts';
import type { Site } from './site.ts';

/** The rest of an accident. */
export interface Sequel {
  /** For the next start only. */
  readonly flags?: readonly string[];
  /** The members serve, and the outage lasts. */
  readonly meanwhile?: () => Promise<void>;
  /** The destination has returned. */
  readonly afterwards?: () => Promise<void>;
}

export interface Accident {
  readonly weight: number;
  readonly applies?: (site: Site) => boolean;
  /** The operator first removes any ambiguity, because the accident includes a choice. */
  readonly needsOneHistory?: boolean;
  /** The members keep their data, and so can outlive the destination. */
  readonly keepsData?: boolean;
  /** The outage begins afterwards. */
  readonly needsDestination?: boolean;
  /** `stop` stops the members at a random moment under load. The round starts them again. */
  strike(site: Site, stop: () => Promise<void>): Promise<Sequel | void>;
}

const isSole = ({ members }: Site): boolean => members.all.length === 1;
const isEncrypted = ({ backup }: Site): boolean => backup.keyFiles.length > 0;

/** Several backup intervals, and longer than a brief retention. */
const LINGER_MS = 1200;
/** Over two WAL segments. */
const FLOOD_MB = 140;

export const ACCIDENTS: Readonly<Record<string, Accident>> = {
  none: { weight: 3, keepsData: true, strike: () => Promise.resolve() },

  restart: { weight: 4, keepsData: true, strike: (_, stop) => stop() },

  'leader-change': {
    weight: 6,
    keepsData: true,
    applies: (site) => !isSole(site),
    strike: ({ clients, members, round }) =>
      clients.during(async () => members.makeLeader(pick(round.random, await members.followers()))),
  },

  'lost-disks': {
    weight: 12,
    async strike(site, stop) {
      await stop();
      site.erase();
      // The refusal to bootstrap knows a cluster by its ID, which the token changes.
      const isNewCluster = !site.settings.restoresAtStart && site.chance(0.4);
      return { flags: isNewCluster ? [`--initial-cluster-token=${site.round.random.uint32()}`] : [] };
    },
  },

  'reverted-disk': { weight: 5, applies: isSole, strike: revert },

  'forced-cluster': {
    weight: 2,
    applies: isSole,
    needsOneHistory: true,
    async strike(site, stop) {
      await (site.chance(0.5) ? revert(site, stop) : stop());
      site.setDisk('chosen', site.clients.held);
      return { flags: ['--force-new-cluster'] };
    },
  },

  restore: {
    weight: 2,
    needsDestination: true,
    async strike(site, stop) {
      await stop();
      await site.restore();
    },
  },

  rewind: {
    weight: 2,
    // A brief retention may expire the revision.
    applies: ({ settings }) => !settings.keepsBriefly,
    needsOneHistory: true,
    needsDestination: true,
    async strike(site, stop) {
      const revision = await site.clients.write(1);
      const wanted = new Set(site.clients.held);
      await site.clients.write(2);
      await site.settle();
      await stop();
      await site.restore([`--at-revision=${revision}`]);
      ensureHas(`the restore of revision ${revision}`, site.clients.held, wanted);
    },
  },

  'snapshot-restore': {
    weight: 2,
    needsOneHistory: true,
    async strike(site, stop) {
      const file = await saveSnapshot(site);
      await stop();
      await restoreSnapshot(site, file);
    },
  },

  'deleted-directory': {
    weight: 1,
    needsOneHistory: true,
    async strike(site) {
      site.members.erase();
      await sleep(site.round.random.below(2 * LINGER_MS));
      const file = await saveSnapshot(site);
      await site.members.stop();
      await restoreSnapshot(site, file);
    },
  },

  'copied-database': {
    weight: 2,
    applies: isSole,
    needsOneHistory: true,
    needsDestination: true,
    strike: copyDatabase,
  },

  'missing-object': { weight: 4, needsOneHistory: true, needsDestination: true, strike: removeObject },

  'new-key': {
    weight: 3,
    applies: isEncrypted,
    async strike(site, stop) {
      await stop();
      site.addKey();
    },
  },

  'forgotten-key': { weight: 5, applies: isEncrypted, strike: forgetKey },

  flood: {
    weight: 1,
    applies: (site) => isSole(site) && !site.settings.keepsBriefly,
    needsOneHistory: true,
    strike: flood,
  },
};

/** Copies the running member's disk, as a hypervisor does, and later puts the copy in its place. */
async function revert(site: Site, stop: () => Promise<void>): Promise<void> {
  const { clients, members, round } = site;
  const { server } = members.all[0];
  const copy = join(round.directory, 'older');
  const kept = new Set(clients.held);
  server.signal('SIGSTOP');
  // The signal takes effect once the threads have left their system calls.
  await sleep(200);
  cpSync(server.dataDir, copy, { recursive: true });
  server.signal('SIGCONT');
  await clients.write(3);
  await until(
    'the backup has the writes',
    async () => site.backup.destination.outage !== undefined || members.reportsBackedUp(),
  );
  await stop();
  members.erase();
  renameSync(copy, server.dataDir);
  site.reverted = clients.held.difference(kept);
  site.setDisk('reverted', kept);
}

async function saveSnapshot({ backup, clients, members, round }: Site): Promise<string> {
  const file = join(round.directory, 'snapshot.db');
  rmSync(file, { force: true });
  const { server } = await members.leader().catch(() => members.all[0]);
  await backup.mustRun('snapshot', 'save', file, `--endpoints=${server.endpoint}`);
  ensureHas('a saved snapshot', keysIn(readFileSync(file)), clients.held);
  return file;
}

async function restoreSnapshot(site: Site, file: string): Promise<void> {
  site.erase();
  for (const { server, identity } of site.members.all)
    await site.backup.mustRun('snapshot', 'restore', file, `--data-dir=${server.dataDir}`, ...identity);
  site.setDisk('chosen', keysIn(readFileSync(file)));
}

/** A reinstalled member has run empty, and the operator copies a restored database into its directory. */
async function copyDatabase(site: Site, stop: () => Promise<void>): Promise<void> {
  const { members, round } = site;
  const { dataDir } = members.all[0].server;
  const restored = join(round.directory, 'restored');
  await stop();
  await site.restore();
  renameSync(dataDir, restored);
  const refusal = await members.start(() => []);
  ensure(refusal === undefined, `a member without a backup does not start: ${refusal}`);
  await members.stop('SIGTERM');
  const part = pick(round.random, ['member/snap/db', 'member']);
  cpSync(join(restored, part), join(dataDir, part), { recursive: true });
  site.setDisk('foreign', keysOfDirectory(restored));
  rmSync(restored, { recursive: true });
}

/** A log object of the newest state is gone. Either it returns, or the members must replace it. */
async function removeObject(site: Site, stop: () => Promise<void>): Promise<void> {
  const { backup, clients, members } = site;
  const { destination } = backup;
  const nextObject = async (): Promise<string> => {
    const before = new Set(await destination.objects());
    await clients.write(1);
    return eventually('a new log object', async () => {
      const name = (await destination.objects()).find((each) => each.includes('/log-') && !before.has(each));
      if (name === undefined) throw new Error('none yet');
      return name;
    });
  };
  const name = await nextObject();
  // Nothing shows the loss of the last object.
  await nextObject();
  await stop();
  await backup.survey();
  // A merge or the retention may have removed it.
  if (!(await destination.objects()).includes(name)) return;
  site.round.note(`${name} is removed`);
  const putBack = await destination.remove(name);
  await backup.judgeReaders(true);
  if (site.settings.restoresAtStart && site.chance(0.5)) {
    site.erase();
    const refusal = await members.start((member) => site.flagsOf(member));
    if (refusal === undefined) ensureHas('a start on an incomplete backup', await clients.read(), backup.ledger.wanted);
    await members.stop();
    site.erase();
  }
  if (site.disk === 'empty' || site.chance(0.3)) await putBack();
  else backup.hasGap = backup.isIncomplete = true;
}

async function forgetKey(site: Site, stop: () => Promise<void>): Promise<Sequel> {
  const { backup, clients, members, round } = site;
  const keyless = pick(round.random, members.all);
  await stop();
  site.keyless = keyless;
  return {
    meanwhile: () => members.makeLeader(keyless),
    async afterwards() {
      await clients.during(() => sleep(LINGER_MS));
      await clients.write(1);
      const plain = (await backup.destination.objects()).find((name) => name.includes('-plain/'));
      ensure(plain === undefined, `a member without the key has written ${plain}`);
      await members.stop();
      site.keyless = undefined;
      await site.start();
    },
  };
}

/** Clients write more than the WAL keeps. A revision from before that must still reach the backup. */
async function flood(site: Site, stop: () => Promise<void>): Promise<Sequel> {
  const { backup, clients, members } = site;
  const { client } = members.all[0];
  let [revision, wanted] = [0, clients.held];
  await stop();
  return {
    flags: ['--max-wals=1', '--snapshot-count=10', '--snapshot-catchup-entries=5'],
    async meanwhile() {
      revision = await clients.write(1);
      wanted = new Set(clients.held);
      for (let i = 0; i < FLOOD_MB; i++) {
        const { header } = await client.put({ key: 'flood', value: Buffer.alloc(1e6) });
        if (i % 10 === 9) await client.compact({ revision: header.revision });
      }
      await clients.during(() => sleep(LINGER_MS));
    },
    async afterwards() {
      await site.settle();
      const { isOk, text, keys } = await backup.restoreCopy([`--at-revision=${revision}`]);
      ensure(isOk, `revision ${revision} is lost, although the disk had space for the WAL: ${text}`);
      ensureHas(`the restore of revision ${revision}`, keys, wanted);
    },
  };
}

/** Runs long enough for a brief retention, which acts at each start. */
export async function age(site: Site): Promise<void> {
  await site.clients.during(() => sleep(LINGER_MS + 300));
  await site.members.stop('SIGTERM');
  await site.start();
  await site.clients.write(1);
  await site.settle();
}
