/** A seeded campaign of disk damage on real processes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startQuorate } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import { startEtcd } from '../support/real-etcd.ts';
import { quorateOutput } from '../support/run-subcommand.ts';
import type { ServerKind } from '../support/server-process.ts';
import { runRound, type Outcome } from './round.ts';
import { preload } from './workload.ts';

export interface CampaignOptions {
  readonly server: ServerKind;
  readonly faults: number;
  /** Of the first round. It chooses the faults; their timing is the machine's. */
  readonly seed: number;
  /** Rounds that run at the same time. */
  readonly jobs: number;
  readonly onOutcome?: (outcome: Outcome) => void;
}

export async function runCampaign({ server, faults, seed, jobs, onOutcome }: CampaignOptions): Promise<Outcome[]> {
  const dir = mkdtempSync(join(tmpdir(), 'damage-'));
  try {
    const snapshot = join(dir, 'preloaded.db');
    await saveSnapshot(server, snapshot);
    const outcomes: Outcome[] = [];
    let [begun, nextSeed] = [0, seed];
    const wantsFault = (): boolean => begun++ < faults;
    const work = async (): Promise<void> => {
      while (begun < faults) {
        for (const outcome of await runRound({ server, seed: nextSeed++, snapshot, wantsFault })) {
          outcomes.push(outcome);
          onOutcome?.(outcome);
        }
      }
    };
    await Promise.all(Array.from({ length: jobs }, work));
    return outcomes;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

async function saveSnapshot(kind: ServerKind, path: string): Promise<void> {
  const server = await (kind === 'etcd' ? startEtcd() : startQuorate());
  const client = new RawClient(server.endpoint);
  try {
    await preload(client);
    await quorateOutput('snapshot', 'save', path, `--endpoints=${server.endpoint}`);
  } finally {
    client.close();
    await server.stop();
  }
}

/** Whether the outcome breaks a promise of quorate. A single member may stop, and may lose the last group of its WAL. */
export function isFailure({ end, members, wrong, lost, isInLastGroup }: Outcome): boolean {
  if (members === 1 && isInLastGroup) return end === 'broken';
  return wrong.length + lost.length > 0 || end === 'broken';
}

export function summary(outcomes: readonly Outcome[]): string {
  return [3, 1]
    .map((members) => {
      const own = outcomes.filter((outcome) => outcome.members === members);
      const count = (holds: (outcome: Outcome) => boolean): number => own.filter(holds).length;
      const ends = ['harmless', 'repaired', 'stopped', 'broken'].map(
        (end) => `${count((each) => each.end === end)} ${end}`,
      );
      const times = own
        .filter(({ end }) => end === 'repaired')
        .map(({ tookMs }) => tookMs / 1000)
        .sort((a, b) => a - b);
      const took =
        times.length === 0
          ? ''
          : ` (repairs: median ${times[times.length >> 1]?.toFixed(1)} s, longest ${times.at(-1)?.toFixed(1)} s)`;
      const bad = (isInLastGroup: boolean): string =>
        `${count((each) => each.isInLastGroup === isInLastGroup && each.wrong.length > 0)} with a wrong response, ` +
        `${count((each) => each.isInLastGroup === isInLastGroup && each.lost.length > 0)} with a lost write`;
      return (
        `${own.length} faults with ${members === 1 ? 'one member' : `${members} members`}: ${ends.join(', ')}${took}; ${bad(false)}; ` +
        `in the last WAL group: ${count((each) => each.isInLastGroup)}, ${bad(true)}`
      );
    })
    .join('\n');
}
