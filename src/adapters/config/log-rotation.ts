/** --log-rotation-config-json, which applies only with --enable-log-rotation. */
import { messageOf } from '#core/base/thrown.ts';
import { type ConfigError, invalidValue } from './config-error.ts';
import type { OptionValues } from './option-values.ts';
import type { LogRotation } from './server-config.ts';

const MEGABYTE_BYTES = 1024 ** 2;
const DAY_MS = 86_400_000;
const MEGABYTES_DEFAULT = 100;
const STREAMS = new Set(['stderr', 'stdout']);

/** Returns undefined if rotation is off. At most one of the log `outputs` may be a file. Throws ConfigError. */
export function readLogRotation(values: OptionValues, outputs: readonly string[]): LogRotation | undefined {
  if (!values.get('enable-log-rotation')) return undefined;
  const files = outputs.filter((output) => !STREAMS.has(output)).length;
  if (files > 1 || (files === 0 && outputs.length === 1)) {
    throw invalidValue('flag --log-outputs', values.text('log-outputs'), 'log rotation needs exactly one file');
  }
  const { number, limit, boolean } = new RotationJson(values.get('log-rotation-config-json'));
  return {
    sizeBytesMax: (number('maxsize') || MEGABYTES_DEFAULT) * MEGABYTE_BYTES,
    ageMsMax: limit('maxage') * DAY_MS,
    backupsMax: limit('maxbackups'),
    localTime: boolean('localtime'),
    compress: boolean('compress'),
  };
}

/** Reads JSON as Go unmarshals a struct: keys match in any case, and unknown keys and nulls are ignored. */
class RotationJson {
  readonly #text: string;
  readonly #fields: ReadonlyMap<string, unknown>;

  constructor(text: string) {
    this.#text = text;
    const parsed = this.#parse() ?? {};
    if (typeof parsed !== 'object' || Array.isArray(parsed)) throw this.#invalid('it is no object');
    this.#fields = new Map(Object.entries(parsed).map(([key, value]) => [key.toLowerCase(), value]));
  }

  readonly number = (key: string): number => {
    const value = this.#fields.get(key) ?? 0;
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
    throw this.#invalid(`${key} must be a whole number of at least 0`);
  };

  /** As in etcd, a negative limit is no limit. */
  readonly limit = (key: string): number => {
    const value = this.#fields.get(key);
    return typeof value === 'number' && Number.isInteger(value) && value < 0 ? 0 : this.number(key);
  };

  readonly boolean = (key: string): boolean => {
    const value = this.#fields.get(key) ?? false;
    if (typeof value === 'boolean') return value;
    throw this.#invalid(`${key} must be true or false`);
  };

  #parse(): unknown {
    try {
      return JSON.parse(this.#text);
    } catch (error) {
      throw this.#invalid(messageOf(error));
    }
  }

  #invalid(problem: string): ConfigError {
    return invalidValue('flag --log-rotation-config-json', this.#text, problem);
  }
}
