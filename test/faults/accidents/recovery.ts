/** Rounds in which a cluster that `init` and `join` have set up loses its quorum, and the operator runs `recover`. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AuthClient } from '../../support/auth-client.ts';
import { pick } from '../../support/pick.ts';
import type { Command } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import type { Round } from '../campaign.ts';
import { BEGIN_ANEW } from './advice.ts';
import type { Backup } from './backup.ts';
import { Clients } from './clients.ts';
import { EMPTY } from './destination.ts';
import { ensure, ensureHas, keysIn } from './ledger.ts';
import { Machine } from './machine.ts';

interface Scene {
  readonly round: Round;
  readonly backup: Backup;
  readonly clients: Clients;
  /** The machine on which the operator recovers. */
  readonly survivor: Machine;
  readonly others: readonly Machine[];
}

const PASSWORD = 'of root';
/** Long enough for an election among the old members. */
const REVIVAL_MS = 4000;

/** Each resolves to a description of what it drew. */
export const RECOVERIES: Readonly<Record<string, (scene: Scene) => Promise<string>>> = {
  'lost-quorum': loseQuorum,
  'deleted-directories': deleteDirectories,
};

export async function runRecovery(command: Command, round: Round, backup: Backup, name: string): Promise<string> {
  const machines: Machine[] = [];
  for (const each of ['q1', 'q2', 'q3']) machines.push(await Machine.create(command, round.directory, each));
  const [first, ...joining] = machines as [Machine, ...Machine[]];
  const invitation = join(round.directory, 'invitation');
  try {
    round.note(`recovery: ${name}`);
    await first.mustRun('init', ...first.identity, '--backup-to', backup.destination.url);
    backup.keyFiles.push(join(first.dir, 'pki/backup.key'));
    await first.serves();
    await first.mustRun('invite', '--out', invitation);
    for (const machine of joining) await machine.mustRun('join', invitation, ...machine.identity);
    const clients = new Clients(() => machines.filter(({ isRunning }) => isRunning).map(({ client }) => client));
    await clients.write(3);
    const survivor = pick(round.random, machines);
    const others = machines.filter((machine) => machine !== survivor);
    return `${name}: ${await RECOVERIES[name]?.({ round, backup, clients, survivor, others })}`;
  } finally {
    await Promise.all(machines.map((machine) => machine.close()));
  }
}

async function untilBackedUp({ backup, clients }: Scene): Promise<void> {
  const { ledger } = backup;
  for (const deadlineMs = Date.now() + 60_000; !ledger.holds(clients.held); await sleep(500)) {
    const failure = await backup.trySurvey();
    ensure(Date.now() < deadlineMs, `the backup does not catch up: ${failure}`);
  }
}

/** The survivor may have been down before the others, and the backup may be away. Afterwards the others boot again. */
async function loseQuorum(scene: Scene): Promise<string> {
  const { round, backup, clients, survivor, others } = scene;
  const { destination, ledger } = backup;
  const isBehind = round.random.below(3) > 0;
  const outage = round.random.below(3) > 0 ? pick(round.random, destination.outages) : undefined;
  const own = new Set(clients.held);
  await untilBackedUp(scene);
  if (isBehind) {
    await survivor.kill();
    await clients.write(3);
    await untilBackedUp(scene);
  }
  await Promise.all([survivor, ...others].map((machine) => machine.kill()));
  await backup.survey();
  if (outage !== undefined) await destination.begin(outage);

  const recover = ['recover', '--apply', '--gone', others.map(({ name }) => name).join()];
  const first = await survivor.run(...recover);
  round.note(`recover exits with ${first.exitCode}: ${first.text.split('\n').at(-1)}`);
  ensure(first.isOk || outage !== undefined, `recover refuses without need: ${first.text}`);
  const givesUpBackup = !first.isOk && round.random.below(2) === 0;
  if (givesUpBackup) {
    ensure(first.text.includes('--from'), `the refusal names no way out: ${first.text}`);
    await survivor.mustRun(...recover, '--from', join(survivor.dir, 'data'));
  } else if (!first.isOk) {
    destination.end();
    await survivor.mustRun(...recover);
  }
  await survivor.serves();
  const served = await clients.read();
  ensureHas('a successful recovery', served, givesUpBackup ? own : ledger.wanted);
  if (givesUpBackup) ledger.choose(served);
  ledger.isUnordered = givesUpBackup && isBehind;
  clients.reset(served);
  // `recover` has warned of that. The volume then returns without the new cluster's history.
  const usesStandIn = givesUpBackup && outage === EMPTY;
  const hasSnapshot = async (): Promise<boolean> =>
    (await destination.objectsOfStandIn()).some((name) => name.includes('/snapshot-'));
  if (usesStandIn) await until('the new cluster begins its backup on the stand-in', hasSnapshot);
  destination.end();

  await reviveOthers(scene);
  await clients.write(2);
  if (usesStandIn) await beginAnew(survivor);
  await untilBackedUp(scene);
  await backup.judgeReaders();
  return `the survivor is ${isBehind ? 'behind' : 'current'}, and the destination ${outage ?? 'in place'}`;
}

async function beginAnew(machine: Machine): Promise<void> {
  const advice = (): string | undefined => machine.log.match(BEGIN_ANEW)?.[0];
  await until('the member reports its lost history', () => advice() !== undefined, 60_000);
  await machine.obey(advice() ?? '');
}

/** The members that `recover` gave up must stop, acknowledge no write, and keep their data. */
async function reviveOthers({ round, backup, others }: Scene): Promise<void> {
  for (const machine of others) machine.start();
  const written: string[] = [];
  const tryWrite = ({ name, client }: Machine): Promise<unknown> =>
    client.put({ key: 'revived', value: name }, { timeoutMs: REVIVAL_MS }).then(
      () => written.push(name),
      () => {},
    );
  await until('the members that were given up stop', async () => {
    await Promise.all(others.map(tryWrite));
    return written.length > 0 || others.every(({ isRunning }) => !isRunning);
  });
  ensure(written.length === 0, `${written[0]} acknowledges a write beside the recovered cluster`);
  for (const { name, dir } of others) {
    const file = join(round.directory, `${name}.db`);
    await backup.mustRun('snapshot', 'save', '--data-dir', join(dir, 'data'), file);
    ensure(keysIn(readFileSync(file)).size > 0, `${name} has not kept its data`);
  }
}

/** The members' open files are the last copy. The rehearsal must leave them running, and root must get a snapshot. */
async function deleteDirectories(scene: Scene): Promise<string> {
  const { round, clients, survivor, others } = scene;
  const hasPassword = round.random.below(2) === 0;
  // A follower applies the last write later than the leader acknowledges it.
  await survivor.client.range({ key: 'any' });
  if (hasPassword) await new AuthClient(survivor.client).enableWithRoot(PASSWORD);
  for (const { dir } of [survivor, ...others]) rmSync(join(dir, 'data/member'), { recursive: true });
  await until('the members notice', () =>
    [survivor, ...others].every(({ log }) => /WAL.* deleted|deleted.* WAL/i.test(log)),
  );
  const { text } = await survivor.run('recover');
  ensure(survivor.isRunning, `the rehearsal has stopped a member whose open files are the last copy: ${text}`);
  ensure(/snapshot/i.test(text), `the rehearsal does not lead to a snapshot: ${text}`);
  const file = join(round.directory, 'saved.db');
  await survivor.mustRun(
    'snapshot',
    'save',
    file,
    ...survivor.connection,
    ...(hasPassword ? [`--user=root:${PASSWORD}`] : []),
  );
  ensureHas('the saved snapshot', keysIn(readFileSync(file)), clients.held);
  await Promise.all([survivor, ...others].map((machine) => machine.kill()));
  await survivor.mustRun('recover', '--apply', '--gone', others.map(({ name }) => name).join(), '--from', file);
  await survivor.serves();
  if (hasPassword)
    survivor.client.metadata = (await new AuthClient(survivor.client).login('root', PASSWORD)).options.metadata ?? {};
  ensureHas('a successful recovery', await clients.read(), clients.held);
  return hasPassword ? 'with a root password' : 'without authentication';
}
