/** Aggregates rounds into the figures that the JSON file, the table and the chart contain. */
import type { Unit } from '../case.ts';
import type { Machine } from '../machine.ts';
import type { CaseRun } from '../runner.ts';
import type { Contender } from '../servers/server.ts';
import type { SizeName } from '../sizes.ts';
import { type Better, type Spread, spread, timesBetter } from '../statistics.ts';
import { limitOf } from './limits.ts';

export interface Figure extends Spread {
  /** Each round's value, in their order. */
  readonly values: readonly number[];
}

export interface Row {
  readonly case: string;
  readonly title: string;
  /** The options that changed the size or duration of the case. */
  readonly conditions?: string;
  readonly name: string;
  readonly unit: Unit;
  readonly better: Better;
  readonly headline: boolean;
  readonly quorate?: Figure;
  readonly etcd?: Figure;
  readonly baseline?: Figure;
  /** In a published row: the figures of the run that it replaced, if that had the same versions and machine. */
  readonly previous?: Pick<Row, 'quorate' | 'etcd'>;
  /** How many times better quorate's median is than etcd's. The reports show verdictOf() instead. */
  readonly ratio?: number;
  /** The upper limit for quorate's figure, if there is a goal. */
  readonly limit?: number;
}

export interface Results {
  /** ISO 8601. */
  readonly date: string;
  /** Repeats the run, without its baseline. */
  readonly command?: string;
  readonly size: SizeName;
  readonly rounds: number;
  /** 1 for single servers. */
  readonly members: number;
  /** All connections were over TLS. */
  readonly tls?: boolean;
  /** The number of busy-looping processes that ran beside the servers. */
  readonly busy?: number;
  readonly machine: Machine;
  /** The longest scheduling stall of a runnable thread on the idle machine, before and after all cases. */
  readonly standstillMs: { readonly before: number; readonly after: number };
  readonly versions: Readonly<Partial<Record<Contender, string>>>;
  /** The commit that quorate was built from, with a + when files were changed since; empty outside a checkout. */
  readonly commit: string;
  /** Both servers sync every write before they acknowledge it. */
  readonly fsync: true;
  readonly loadGenerator: string;
  readonly rows: readonly Row[];
  readonly failures: readonly string[];
}

export function rowsOf(run: CaseRun): Row[] {
  const conditions = run.conditions?.join(', ') ?? '';
  const all = Object.values(run.rounds).flat(2);
  const names = new Map(all.map((measurement) => [measurement.name, measurement]));
  return [...names.values()].map(({ name, unit, better, headline }) => {
    const quorate = figureOf(run, 'quorate', name);
    const etcd = figureOf(run, 'etcd', name);
    const baseline = figureOf(run, 'baseline', name);
    const limit = limitOf(run.name, name, etcd?.median);
    return {
      case: run.name,
      title: run.title,
      ...(conditions !== '' && { conditions }),
      name,
      unit,
      better,
      headline: headline === true,
      ...(quorate && { quorate }),
      ...(etcd && { etcd }),
      ...(baseline && { baseline }),
      ...(quorate?.median && etcd?.median ? { ratio: timesBetter(quorate.median, etcd.median, better) } : {}),
      ...(limit !== undefined && { limit }),
    };
  });
}

function figureOf(run: CaseRun, server: Contender, name: string): Figure | undefined {
  const values = (run.rounds[server] ?? []).flatMap((round) => round.filter((one) => one.name === name)).map(valueOf);
  return values.length === 0 ? undefined : { ...spread(values), values };
}

function valueOf({ value }: { readonly value: number }): number {
  return value;
}
