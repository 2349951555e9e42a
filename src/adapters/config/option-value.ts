/** The value of an option from text (command line, environment, the table's default) or from a configuration file. */
import { unreachable } from '#core/base/assert.ts';
import { nanosecondsToMs, parseGoBool, parseGoDurationMs, parseGoInteger } from './go-values.ts';
import type { OptionSpec } from './option-spec.ts';
import { type AnyOptionValue, isOwnOption } from './options.ts';
import { listenAddresses, parseUrlList, UrlProblem } from './url-address.ts';

const QUOTED = /^["'‘“]|["'’”]$/;

/** An invalid value. The caller prefixes the message with the option and the value. */
export class ValueProblem extends Error {
  override readonly name = 'ValueProblem';
}

/** Throws ValueProblem. */
export function valueFromText(spec: OptionSpec, text: string): AnyOptionValue {
  switch (spec.type) {
    case 'string':
      return oneOf(spec, text);
    case 'ignored':
      return text;
    case 'bool':
      return found(parseGoBool(text), 'it must be true or false');
    case 'int':
    case 'uint':
    case 'uint32':
      return inRange(spec.type, parseInteger(spec.type, text));
    case 'duration':
      return found(parseGoDurationMs(text), 'it must be a duration such as 300ms or 1h30m');
    case 'urls':
      return orProblem(() => parseUrlList(isListenOption(spec) ? listenAddresses(text) : text));
    case 'origins':
      return origins(text);
    case 'list':
      return listFromText(spec, text);
    default:
      return unreachable('option type', spec.type);
  }
}

/** Reads an option's value as a YAML or JSON file holds it. Throws ValueProblem. */
export function valueFromFile(spec: OptionSpec, value: unknown): AnyOptionValue {
  switch (spec.type) {
    case 'bool':
      if (typeof value === 'boolean') return value;
      throw new ValueProblem('it must be true or false, without quotes');
    case 'int':
    case 'uint':
    case 'uint32':
      return inRange(spec.type, integer(value, 'an integer'));
    case 'duration':
      return fileDuration(spec, value);
    case 'list':
      if (spec.fileText === true) return valueFromText(spec, fileText(value));
      return checkedItems(spec, fileList(value));
    default:
      return valueFromText(spec, fileText(value));
  }
}

export function isListenOption({ name, type }: OptionSpec): boolean {
  return type === 'urls' && name.startsWith('listen-');
}

/** A number counts nanoseconds. etcd's keys accept nothing else, so that a file that works here also works in etcd. */
function fileDuration({ name }: OptionSpec, value: unknown): number {
  if (!isOwnOption(name) || typeof value === 'bigint' || typeof value === 'number') {
    return nanosecondsToMs(bounded('int', integer(value, 'a whole number of nanoseconds')));
  }
  const ms = typeof value === 'string' ? parseGoDurationMs(value) : undefined;
  return found(ms, 'it must be a duration with a unit, such as 5s, 1h30m or 30d');
}

/** As in etcd, a null item is empty text. */
function fileList(value: unknown): string[] {
  const items = Array.isArray(value) ? value.map((item: unknown) => item ?? '') : undefined;
  if (items?.every((item) => typeof item === 'string') === true) return items;
  throw new ValueProblem('it must be a list of texts');
}

function fileText(value: unknown): string {
  if (typeof value === 'string') return value;
  throw new ValueProblem('it must be text (quote it)');
}

/** YAML integers are exact. As in etcd, a float such as 1e3 is accepted if JSON would print it as an integer. */
function integer(value: unknown, what: string): bigint {
  if (typeof value === 'bigint') return value;
  if (typeof value === 'number' && /^-?\d+$/.test(String(value))) return BigInt(String(value));
  throw new ValueProblem(`it must be ${what}, without quotes`);
}

function oneOf(spec: OptionSpec, text: string): string {
  if (spec.choices === undefined || spec.choices.includes(text)) return text;
  throw new ValueProblem(`it must be one of ${spec.choices.join(', ')}`);
}

type IntegerType = 'int' | 'uint' | 'uint32';

function parseInteger(type: IntegerType, text: string): bigint {
  if (type !== 'int' && text.startsWith('+')) throw new ValueProblem('it must be a whole number without a sign');
  return found(parseGoInteger(text), 'it must be a whole number');
}

const INTEGER_BOUNDS = {
  int: [-(2n ** 63n), 2n ** 63n - 1n],
  uint: [0n, 2n ** 64n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
} as const;

/** Clamps to the safe integer range: a limit above 2^53 is effectively unlimited. */
function inRange(type: IntegerType, given: bigint): number {
  const value = bounded(type, given);
  const limit = BigInt(Number.MAX_SAFE_INTEGER);
  return Number(value > limit ? limit : value < -limit ? -limit : value);
}

function bounded(type: IntegerType, value: bigint): bigint {
  const [min, max] = INTEGER_BOUNDS[type];
  if (value < 0n && min === 0n) throw new ValueProblem('it must not be negative');
  if (value < min || value > max) throw new ValueProblem(`it must lie between ${min} and ${max}`);
  return value;
}

function listFromText(spec: OptionSpec, text: string): string[] {
  if (text === '') return [];
  const items = text.split(/[,\n]/).map((item) => item.trim());
  // Docker's --env-file, for one, keeps the quotes around a value.
  const quoted = items.find((item) => QUOTED.test(item));
  if (quoted !== undefined) throw new ValueProblem(`the quotes in ${quoted} are part of the value: remove them`);
  return checkedItems(spec, items);
}

/** Drops empty items, unless there are no others: an empty list of allowed names would be no restriction. */
function checkedItems({ words }: OptionSpec, items: string[]): string[] {
  const joined = words === true ? items.find((item) => /[\s,;]/.test(item)) : undefined;
  if (joined !== undefined) {
    const advice = 'separate the items with commas, or in a YAML list give each its own entry';
    throw new ValueProblem(`${JSON.stringify(joined)} holds a space or a separator: ${advice}`);
  }
  const filled = items.filter((item) => item !== '');
  return filled.length > 0 ? filled : items;
}

function origins(text: string): string[] {
  if (text === '') return [];
  if (text === '*') return ['*'];
  return orProblem(() => parseUrlList(text)).map((url) => url.text);
}

function orProblem<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (error instanceof UrlProblem) throw new ValueProblem(error.message);
    throw error;
  }
}

function found<T>(value: T | undefined, problem: string): T {
  if (value === undefined) throw new ValueProblem(problem);
  return value;
}
