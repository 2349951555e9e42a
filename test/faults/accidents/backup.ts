/** Reads a round's backup with quorate's commands, and judges each result by the ledger. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { BackupLine } from '#tools/cli/data/list-backups.ts';
import { runCommand } from '../../support/run-command.ts';
import type { CommandResult } from '../../support/run-subcommand.ts';
import type { Command } from '../../support/server-process.ts';
import type { Round } from '../campaign.ts';
import type { Destination } from './destination.ts';
import { ensure, ensureHas, keysIn, Ledger, unionOf, type Keys } from './ledger.ts';

export interface Outcome {
  readonly exitCode: number;
  readonly isOk: boolean;
  readonly out: string;
  /** stdout and stderr. */
  readonly text: string;
}

export interface Restored extends Outcome {
  /** Empty after a failure. */
  readonly keys: Keys;
}

export function outcomeOf({ exitCode, out, error }: CommandResult): Outcome {
  return { exitCode, isOk: exitCode === 0, out, text: `${out}${error}`.trim() };
}

export function keysOfDirectory(dataDir: string): Keys {
  return keysIn(readFileSync(join(dataDir, 'member/snap/db')));
}

export class Backup {
  readonly ledger = new Ledger();
  readonly destination: Destination;
  /** The current key first. Empty if the backup is not encrypted. */
  readonly keyFiles: string[] = [];
  /** The rows of the last survey. */
  lines: readonly BackupLine[] = [];
  /** An object is gone for good, so checks may complain of earlier restore points. */
  hasGap = false;
  /** The members have not replaced that object yet. */
  isIncomplete = false;
  readonly #command: Command;
  readonly #round: Round;
  /** By a generation and its last revision. */
  readonly #states = new Map<string, Keys>();
  #surveyed = '';
  #copies = 0;

  constructor(command: Command, round: Round, destination: Destination) {
    this.#command = command;
    this.#round = round;
    this.destination = destination;
  }

  get keyFlags(): string[] {
    return this.keyFiles.map((file) => `--key-file=${file}`);
  }

  async run(...words: readonly string[]): Promise<Outcome> {
    return outcomeOf(await runCommand(this.#command, ...words));
  }

  async mustRun(...words: readonly string[]): Promise<void> {
    const { isOk, text } = await this.run(...words);
    ensure(isOk, `quorate ${words.join(' ')} fails: ${text}`);
  }

  /** Restores the last state of every generation for the ledger. Resolves to the failure of a command, if there is one. */
  async trySurvey(): Promise<string | undefined> {
    const { destination } = this;
    const objects = await destination.objects();
    const fingerprint = [destination.directUrl, ...objects].join();
    if (fingerprint === this.#surveyed) return undefined;
    this.lines = [];
    if (objects.some((name) => name.includes('/snapshot-'))) {
      const listing = await this.run('backups', destination.directUrl, '-w', 'json');
      if (!listing.isOk) return listing.text;
      this.lines = JSON.parse(listing.out) as BackupLine[];
    }
    const states = new Map<string, Keys>();
    for (const [generation, revision] of new Map(this.lines.map((line) => [line.generation, line.toRevision]))) {
      let keys = this.#states.get(`${generation} ${revision}`);
      if (keys === undefined) {
        // A survey also reads a generation that a member wrote without the key.
        const flags = ['--key-file=none', `--generation=${generation}`, `--at-revision=${revision}`];
        const restored = await this.restoreCopy(flags, destination.directUrl);
        if (!restored.isOk) return `${generation}: ${restored.text}`;
        this.#states.set(`${generation} ${revision}`, (keys = restored.keys));
      }
      states.set(generation, keys);
    }
    this.#round.note(`stored: ${[...states].map(([name, { size }]) => `${name} has ${size} keys`).join(', ')}`);
    if (this.isIncomplete && !this.ledger.wanted.isSubsetOf(unionOf(states.values())))
      return 'no snapshot replaces the missing object';
    this.isIncomplete = false;
    this.ledger.observe(states);
    this.#surveyed = fingerprint;
    return undefined;
  }

  /** For a backup that does not change. */
  async survey(): Promise<void> {
    const failure = await this.trySurvey();
    ensure(failure === undefined, `a listed state cannot be restored: ${failure}`);
  }

  async restore(dataDir: string, flags: readonly string[], url = this.destination.url): Promise<Restored> {
    const outcome = await this.run('restore', `--from=${url}`, `--data-dir=${dataDir}`, ...this.keyFlags, ...flags);
    return { ...outcome, keys: outcome.isOk ? keysOfDirectory(dataDir) : new Set() };
  }

  async restoreCopy(flags: readonly string[] = [], url?: string): Promise<Restored> {
    const copy = join(this.#round.directory, `copy-${++this.#copies}`);
    return this.restore(copy, flags, url).finally(() => rmSync(copy, { recursive: true, force: true }));
  }

  /** `restore` and `backups --check` must succeed exactly if they can return everything. Resolves to the restore. */
  async judgeReaders(lacksObject = false): Promise<Restored> {
    const { ledger, destination } = this;
    const [restored, check] = await Promise.all([
      this.restoreCopy(),
      this.run('backups', destination.url, '--check', ...this.keyFlags),
    ]);
    this.#round.note(`restore exits with ${restored.exitCode}, and backups --check with ${check.exitCode}`);
    if (restored.isOk) ensureHas('a successful restore', restored.keys, ledger.wanted);
    else ensure(!check.isOk, `backups --check passes, although the restore fails: ${restored.text}`);
    if (lacksObject || ledger.mayRefuse || destination.outage !== undefined) return restored;
    ensure(restored.isOk, `restore refuses a sound backup: ${restored.text}`);
    ensure(check.isOk || this.hasGap, `backups --check fails a sound backup: ${check.text}`);
    return restored;
  }
}
