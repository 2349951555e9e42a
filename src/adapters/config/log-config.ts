/** Log outputs, level and format. */
import { type ConfigError, invalidValue } from './config-error.ts';
import type { ConfigWarning } from './config-warning.ts';
import { readLogRotation } from './log-rotation.ts';
import type { OptionValues } from './option-values.ts';
import type { LogConfig, LogFormat, LogLevel } from './server-config.ts';

const LEVELS: ReadonlyMap<string, LogLevel> = new Map([
  ['', 'info'],
  ['debug', 'debug'],
  ['info', 'info'],
  ['warn', 'warn'],
  ['warning', 'warn'],
  ['error', 'error'],
  ['dpanic', 'panic'],
  ['panic', 'panic'],
  ['fatal', 'fatal'],
]);
const FORMATS: ReadonlyMap<string, LogFormat> = new Map([
  ['', 'json'],
  ['json', 'json'],
  ['console', 'console'],
]);
/** Both stand for stderr, which systemd passes on to its journal. */
const DEFAULT_OUTPUT = 'default';
const JOURNAL_OUTPUT = 'systemd/journal';
/** file:// is the only URL scheme accepted as a log output. */
const FILE_URL = /^file:\/\/(?:localhost)?(?=\/)/i;
const URL = /^[a-z][a-z0-9+.-]*:\/\//i;

/** Parses one of zap's level names, in any case. Returns undefined for an unknown name. */
export function logLevelOf(name: string): LogLevel | undefined {
  return LEVELS.get(name.toLowerCase());
}

/** Throws ConfigError. */
export function readLogConfig(values: OptionValues): LogConfig {
  const logger = values.get('logger');
  if (logger !== 'zap') throw invalid('logger', logger, 'it must be zap');
  const level = values.get('log-level');
  const format = values.get('log-format');
  const where = outputs(values);
  return {
    level: logLevelOf(level) ?? raise('log-level', level, 'it must be debug, info, warn, error, panic or fatal'),
    format: FORMATS.get(format) ?? raise('log-format', format, 'it must be json or console'),
    outputs: where,
    rotation: usesJournal(values) ? undefined : readLogRotation(values, where),
  };
}

export function logWarnings(values: OptionValues): ConfigWarning[] {
  if (!usesJournal(values)) return [];
  const message = 'logging to stderr, which reaches the journal unless the unit redirects it';
  return [{ message, fields: { flag: `--log-outputs=${JOURNAL_OUTPUT}` } }];
}

function usesJournal(values: OptionValues): boolean {
  return values.get('log-outputs').includes(JOURNAL_OUTPUT);
}

function outputs(values: OptionValues): string[] {
  const given = [...new Set(values.get('log-outputs'))];
  const text = values.text('log-outputs');
  const namesNothing = given.includes('') || (given.length === 0 && text === '');
  if (namesNothing) throw invalid('log-outputs', text, 'it must name stderr, stdout or files');
  const alias = given.find((output) => output === DEFAULT_OUTPUT || output === JOURNAL_OUTPUT);
  if (alias !== undefined && given.length > 1) throw invalid('log-outputs', text, `${alias} must stand alone`);
  const paths = given.map((output) => output.replace(FILE_URL, ''));
  if (paths.some((path) => URL.test(path))) throw invalid('log-outputs', text, 'it must name stderr, stdout or files');
  return given.length === 0 || alias !== undefined ? ['stderr'] : paths;
}

function raise(name: string, value: string, problem: string): never {
  throw invalid(name, value, problem);
}

function invalid(name: string, value: string, problem: string): ConfigError {
  return invalidValue(`flag --${name}`, value, problem);
}
