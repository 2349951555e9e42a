/**
 * Clock records: empty objects whose names say what the writer's wall clock did. Earlier releases ignore them.
 *
 *     g00000003-1f9c02ab-plain/clock-<index>-<term>-<revision>-<time>-<sequence>-idle
 *     g00000003-1f9c02ab-plain/clock-<index>-<term>-<revision>-<time>-<sequence>-start.<previous time>
 *     g00000003-1f9c02ab-plain/clock-<index>-<term>-<revision>-<time>-<sequence>-jump.<previous time>.<since>
 */
import { generationText, indexText, parseGeneration, type GenerationName } from './names.ts';

/** Two clock readings that disagree by more than this are a jump. */
export const JUMP_TOLERANCE_MS = 500;

/** The statement "at `timeMs` on the writer's wall clock, `index` was the last applied entry". */
export interface Stamp {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly timeMs: number;
}

export type ClockEvent =
  /** The clock ran steadily, and nothing was committed for a long time. */
  | { readonly kind: 'idle' }
  /** A new writer's clock contradicts `previousMs`, the last time in the backup. */
  | { readonly kind: 'start'; readonly previousMs: number }
  /** Without the jump, the clock would read `previousMs`. On that clock, the entry has been applied since `sinceMs`. */
  | { readonly kind: 'jump'; readonly previousMs: number; readonly sinceMs: number };

export type ClockRecord = Stamp &
  ClockEvent & {
    /** Orders the records of one term. */
    readonly sequence: number;
  };

const RECORD = /^clock-(\d{16})-(\d+)-(\d+)-(\d+)-(\d+)-(?:idle|start\.(\d+)|jump\.(\d+)\.(\d+))$/;

export function clockRecordText(generation: GenerationName, record: ClockRecord): string {
  const { index, term, revision, timeMs, sequence } = record;
  const parts = ['clock', indexText(index), term, revision, timeMs, sequence, eventText(record)];
  return `${generationText(generation)}/${parts.join('-')}`;
}

function eventText(event: ClockEvent): string {
  if (event.kind === 'idle') return 'idle';
  return event.kind === 'start' ? `start.${event.previousMs}` : `jump.${event.previousMs}.${event.sinceMs}`;
}

/** undefined for any other name. */
export function parseClockRecord(text: string): { generation: GenerationName; record: ClockRecord } | undefined {
  const [folder = '', file = '', ...more] = text.split('/');
  const generation = parseGeneration(folder);
  const found = RECORD.exec(file);
  if (generation === undefined || found === null || more.length > 0) return undefined;
  const numbers = found.slice(1).map((digits: string | undefined) => (digits === undefined ? digits : Number(digits)));
  if (!numbers.every((number) => number === undefined || Number.isSafeInteger(number))) return undefined;
  const [index = 0, term = 0, revision = 0, timeMs = 0, sequence = 0, startMs, previousMs, sinceMs = 0] = numbers;
  let event: ClockEvent = { kind: 'idle' };
  if (startMs !== undefined) event = { kind: 'start', previousMs: startMs };
  if (previousMs !== undefined) event = { kind: 'jump', previousMs, sinceMs };
  return { generation, record: { index, term, revision, timeMs, sequence, ...event } };
}
