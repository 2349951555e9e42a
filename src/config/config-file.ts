/** Reads options from a YAML or JSON file. Keys are the flag names, except where the option table sets `fileKey`. */
import { parseAllDocuments, type ScalarTag, type Tags } from 'yaml';
import { ConfigError, invalidValue } from './config-error.ts';
import type { ConfigWarning } from './config-warning.ts';
import { valueFromFile, ValueProblem } from './option-value.ts';
import { OptionValues } from './option-values.ts';
import { type NamedOption, optionNames } from './options.ts';
import { parseGoInteger } from './go-values.ts';

export interface FileResult {
  readonly values: OptionValues;
  readonly warnings: ConfigWarning[];
}

/** Limits alias expansion, so that a small file cannot expand to a huge document. */
const ALIASES_MAX = 100;

export const OPTION_BY_KEY: ReadonlyMap<string, readonly [string, NamedOption]> = new Map(
  Array.from(optionNames()).flatMap(([name, option]): [string, readonly [string, NamedOption]][] => {
    const key = fileKeyOf(name, option);
    // Releases up to 0.2.0 read the discovery options without etcd's `client` level.
    const keys = key === undefined ? [] : [key, key.replace('discovery-config/client/', 'discovery-config/')];
    return keys.map((each) => [each, [name, option]]);
  }),
);
/** Paths of the objects that contain options, such as client-transport-security, including nested ones. */
const OBJECT_KEYS: ReadonlySet<string> = new Set([...OPTION_BY_KEY.keys()].flatMap(enclosing));

/** The `/`-separated path of an option name in the file, or undefined if a file cannot set it under that name. */
export function fileKeyOf(name: string, { spec: { fileKey }, current }: NamedOption): string | undefined {
  if (fileKey === undefined) return name;
  return current ? (fileKey ?? undefined) : undefined;
}

function enclosing(key: string): string[] {
  const parts = key.split('/').slice(0, -1);
  return parts.map((_, index) => parts.slice(0, index + 1).join('/'));
}

/** Throws ConfigError. Unknown keys do nothing, as in etcd, but are warned about. Keys match in any case. */
export function parseConfigFile(path: string, text: string): FileResult {
  const result: FileResult = { values: new OptionValues(), warnings: [] };
  const root = parseYaml(path, text);
  if (root === null || root === undefined) return result;
  if (!isObject(root)) throw new ConfigError(`--config-file ${path}: it must hold keys with values`);
  readObject(path, '', root, result);
  return result;
}

function readObject(path: string, prefix: string, object: Readonly<Record<string, unknown>>, result: FileResult): void {
  for (const [given, value] of Object.entries(object)) {
    const key = prefix + given.toLowerCase();
    const known = OPTION_BY_KEY.get(key);
    if (value === null) continue;
    if (known !== undefined) {
      readOption(path, key, known, value, result.values);
    } else if (OBJECT_KEYS.has(key)) {
      if (!isObject(value)) throw invalid(path, key, value, 'it must hold keys with values');
      readObject(path, `${key}/`, value, result);
    } else {
      result.warnings.push({ message: 'unknown key in the configuration file', fields: { path, key: prefix + given } });
    }
  }
}

function readOption(
  path: string,
  key: string,
  [alias, { spec }]: readonly [string, NamedOption],
  given: unknown,
  values: OptionValues,
): void {
  // Empty text leaves a URL list or a choice at its default.
  if (given === '' && (spec.type === 'urls' || spec.choices !== undefined)) return;
  try {
    values.set({
      alias,
      value: valueFromFile(spec, given),
      text: shown(given),
    });
  } catch (error) {
    if (error instanceof ValueProblem) throw invalid(path, key, given, error.message);
    throw error;
  }
}

function invalid(path: string, key: string, value: unknown, problem: string): ConfigError {
  return invalidValue(`${key.replaceAll('/', '.')} in --config-file ${path}`, shown(value), problem);
}

function shown(value: unknown): string {
  if (typeof value === 'string' || typeof value === 'bigint') return String(value);
  return JSON.stringify(value, (_key, inner: unknown) => (typeof inner === 'bigint' ? Number(inner) : inner));
}

/** The first document. YAML 1.1 as Go's library reads it: yes and on are booleans. */
function parseYaml(path: string, text: string): unknown {
  try {
    const documents = parseAllDocuments(text, {
      version: '1.1',
      uniqueKeys: false,
      customTags: goYamlTags,
      logLevel: 'silent',
    });
    const [first] = Array.isArray(documents) ? documents : [];
    const [problem] = first?.errors ?? [];
    if (problem !== undefined) throw problem;
    return first?.toJS({ maxAliasCount: ALIASES_MAX });
  } catch (error) {
    const reason = error instanceof Error ? error.message.split('\n', 1)[0] : String(error);
    throw new ConfigError(`--config-file ${path}: ${reason}`);
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

// Numbers in a configuration file as Go's YAML library (goyaml.v2, under sigs.k8s.io/yaml) reads them, and etcd with it:
// integers in every prefix that Go knows, exact up to 64 bits, underscores anywhere, no times and no base 60.

const INT64_MIN = -(2n ** 63n);
const UINT64_MAX = 2n ** 64n - 1n;
const FLOAT = /^[-+]?(?:\.\d+|\d+(?:\.\d*)?)(?:[eE][-+]?\d+)?$/;

/** An integer, or a float where 64 bits do not hold it; undefined for text that is no number. */
export function goYamlNumber(text: string): bigint | number | undefined {
  const plain = text.replaceAll('_', '');
  const integer = parseGoInteger(plain);
  if (integer !== undefined && integer >= INT64_MIN && integer <= UINT64_MAX) return integer;
  if (!FLOAT.test(plain)) return undefined;
  const float = Number(plain);
  return Number.isFinite(float) ? float : undefined;
}

/** Matches scalars that begin like a number. One that does not parse stays a string. */
const NUMBER: ScalarTag = {
  tag: 'tag:yaml.org,2002:int',
  default: true,
  test: /^[-+]?\.?\d[\w.+-]*$/,
  resolve: (text) => goYamlNumber(text) ?? text,
};

/** For `!!float 5`, which stays a number without a fraction. */
const FLOAT_TAG: ScalarTag = {
  ...NUMBER,
  tag: 'tag:yaml.org,2002:float',
  resolve: (text) => Number(goYamlNumber(text) ?? NaN),
};

const REPLACED_TAGS = new Set(['tag:yaml.org,2002:int', 'tag:yaml.org,2002:timestamp']);
const REPLACED_FLOATS = new Set(['EXP', 'TIME']);

/** The tags of YAML 1.1, with these numbers in place of its own. */
function goYamlTags(tags: Tags): Tags {
  const kept = tags.filter((tag) => {
    return typeof tag !== 'object' || !(REPLACED_TAGS.has(tag.tag) || REPLACED_FLOATS.has(tag.format ?? ''));
  });
  return [NUMBER, FLOAT_TAG, ...kept];
}
