/** The fault type `accidents`: ordinary accidents of a cluster with a backup, alone and in pairs. README.md has the verdicts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { pick } from '../../support/pick.ts';
import { quorateCommand } from '../../support/quorate-process.ts';
import { releasedQuorate, type Release } from '../../support/released-quorate.ts';
import type { Command } from '../../support/server-process.ts';
import type { FaultType, Round } from '../campaign.ts';
import { ACCIDENTS, age, type Accident } from './accidents.ts';
import { Backup } from './backup.ts';
import { EMPTY, openDestination, type Store } from './destination.ts';
import { Members } from './members.ts';
import { RECOVERIES, runRecovery } from './recovery.ts';
import { Site } from './site.ts';

export interface AccidentOptions {
  readonly store: Store;
  /** The release that runs as the members and the commands. Default: this version. */
  readonly release?: Release | undefined;
  /** Names of accidents and recoveries. */
  readonly only?: readonly string[] | undefined;
  readonly members?: number | undefined;
}

/** Every round with such a number is a recovery. */
const ROUNDS_PER_RECOVERY = 8;
const MOMENT_MS = 250;

export class AccidentFaults implements FaultType {
  readonly #options: AccidentOptions;
  readonly #accidents: readonly string[];
  readonly #recoveries: readonly string[];

  constructor(options: AccidentOptions) {
    const names = [...Object.keys(ACCIDENTS), ...Object.keys(RECOVERIES)];
    const { only = names } = options;
    const unknown = only.find((name) => !names.includes(name));
    if (unknown !== undefined) throw new Error(`unknown accident "${unknown}"; choose from: ${names.join(', ')}`);
    this.#options = options;
    this.#accidents = only.filter((name) => name in ACCIDENTS);
    this.#recoveries = only.filter((name) => name in RECOVERIES);
  }

  /** Builds the release before the rounds overlap. */
  async prepare(): Promise<void> {
    await this.#command();
  }

  async run(round: Round): Promise<string> {
    const command = await this.#command();
    const destination = await openDestination(this.#options.store, round.directory);
    const backup = new Backup(command, round, destination);
    const isRecovery = round.number % ROUNDS_PER_RECOVERY === 0 || this.#accidents.length === 0;
    try {
      return isRecovery && this.#recoveries.length > 0
        ? await runRecovery(command, round, backup, pick(round.random, this.#recoveries))
        : await this.#runSite(command, round, backup);
    } finally {
      await destination.close();
    }
  }

  async #command(): Promise<Command> {
    const { release } = this.#options;
    return release === undefined ? quorateCommand() : releasedQuorate(release);
  }

  async #runSite(command: Command, round: Round, backup: Backup): Promise<string> {
    const { random, directory } = round;
    const count = this.#options.members ?? (random.below(8) === 0 ? 3 : 1);
    const settings = { restoresAtStart: count === 1 && random.below(2) === 0, keepsBriefly: random.below(3) === 0 };
    const members = await Members.prepare(command, directory, count);
    const site = new Site(command, round, settings, members, backup);
    if (site.chance(0.4)) site.addKey();
    round.note(`members: ${count}; flags: ${site.flagsOf(members.all[0]).join(' ')}`);
    // Drawn first, so that the seed fixes them whatever the members do.
    const episodes = Array.from({ length: 1 + random.below(2) }, () => this.#draw(site));
    try {
      await site.start();
      await site.clients.write(3);
      await site.settle();
      for (const episode of episodes) await runEpisode(site, episode);
      if (settings.keepsBriefly) await age(site);
      await site.audit();
      await site.resolve();
      return `${count === 1 ? '' : `${count} members: `}${episodes.map(describe).join('; ')}`;
    } finally {
      await members.close();
    }
  }

  #draw(site: Site): Episode {
    const { random } = site.round;
    const names = this.#accidents.flatMap((name) => {
      const { weight, applies } = ACCIDENTS[name] as Accident;
      return applies?.(site) === false ? [] : Array<string>(weight).fill(name);
    });
    const name = names.length === 0 ? 'none' : pick(random, names);
    const accident = ACCIDENTS[name] as Accident;
    const hasOutage = ['none', 'flood'].includes(name) || site.chance(0.7);
    const outage = hasOutage ? pick(random, site.backup.destination.outages) : undefined;
    return {
      name,
      accident,
      outage,
      isOutageFirst: accident.needsDestination !== true && site.chance(0.5),
      isForGood: outage === EMPTY && accident.keepsData === true && site.chance(0.4),
      signal: site.chance(0.7) ? 'SIGKILL' : 'SIGTERM',
      writes: pick(random, [0, 2, 2, 5]),
    };
  }
}

interface Episode {
  readonly name: string;
  readonly accident: Accident;
  readonly outage: string | undefined;
  readonly isOutageFirst: boolean;
  /** The destination never returns, and the operator begins a new backup. */
  readonly isForGood: boolean;
  readonly signal: NodeJS.Signals;
  /** After the accident, and before the destination returns. */
  readonly writes: number;
}

function describe({ name, outage, isForGood }: Episode): string {
  return outage === undefined ? name : `${name} with the destination ${isForGood ? 'lost' : `away (${outage})`}`;
}

async function runEpisode(site: Site, episode: Episode): Promise<void> {
  const { backup, clients, members, round } = site;
  const { accident, outage, isOutageFirst, signal } = episode;
  const moment = (): Promise<void> => sleep(round.random.below(MOMENT_MS));
  const beginOutage = async (): Promise<void> => {
    if (outage === undefined) return;
    round.note(`the destination is away (${outage})`);
    await backup.destination.begin(outage);
  };
  if (accident.needsOneHistory === true) await site.resolve();
  round.note(`accident: ${episode.name}`);
  if (isOutageFirst) await clients.during(() => moment().then(beginOutage).then(moment));
  // At an orderly stop, a member with --restore-from waits 20 s for an absent backup.
  const stop = (): Promise<void> =>
    clients.during(() => moment().then(() => members.stop(backup.destination.outage ? 'SIGKILL' : signal)));
  const { flags, meanwhile, afterwards } = (await accident.strike(site, stop)) ?? {};
  if (!isOutageFirst) await beginOutage();
  if (members.running.length === 0) await site.start(flags);
  await meanwhile?.();
  await clients.write(episode.writes);
  await site.auditOutage();
  await moment();
  if (episode.isForGood && backup.destination.outage === EMPTY) {
    round.note('the destination is lost for good');
    backup.destination.keepStandIn();
    backup.ledger.forget();
    site.isBackedUp = false;
  } else site.endOutage();
  await afterwards?.();
  await site.settle();
}
