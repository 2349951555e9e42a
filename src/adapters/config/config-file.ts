/** Reads options from a YAML or JSON file. Keys are the flag names, except where the option table sets `fileKey`. */
import { type Document, parseAllDocuments, type ScalarTag, type Tags, type YAMLError } from 'yaml';
import { ConfigError, invalidValue, NO_BREAK_HINT, NO_BREAK_SPACE } from './config-error.ts';
import type { ConfigWarning } from './config-warning.ts';
import { valueFromFile, ValueProblem } from './option-value.ts';
import { OptionValues } from './option-values.ts';
import { isLeftOver, type NamedOption, optionNames } from './options.ts';
import { parseGoInteger } from './go-values.ts';

export interface FileResult {
  readonly values: OptionValues;
  readonly warnings: ConfigWarning[];
}

/** Limits alias expansion, so that a small file cannot expand to a huge document. */
const ALIASES_MAX = 100;
const REPAIRS_MAX = 100;
/** Deeper than any key is indented. */
const INDENT = ' '.repeat(32);
/** etcd 3.7 starts whatever these keys hold. */
const UNREAD_BY_ETCD = /^(?:experimental-|v2-deprecation$)/;
const COMMENT = /(?:^|[ \t])#.*/;

export const OPTION_BY_KEY: ReadonlyMap<string, readonly [string, NamedOption]> = new Map(
  Array.from(optionNames()).flatMap(([name, option]): [string, readonly [string, NamedOption]][] => {
    const key = fileKeyOf(name, option);
    return key === undefined ? [] : [[key, [name, option]]];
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
  try {
    return readDocument(path, text);
  } catch (error) {
    // Text that was copied from a web page looks right, and YAML does not take this character for a space.
    const line = 1 + text.split('\n').findIndex((each) => each.replace(COMMENT, '').includes(NO_BREAK_SPACE));
    if (!(error instanceof ConfigError) || line === 0) throw error;
    throw new ConfigError(`${error.message.replace(/:$/, '')}; line ${line} ${NO_BREAK_HINT}`);
  }
}

function readDocument(path: string, text: string): FileResult {
  const result: FileResult = { values: new OptionValues(), warnings: [] };
  const root = parseYaml(path, text) ?? {};
  if (!isObject(root)) throw new ConfigError(`--config-file ${path}: it must hold keys with values`);
  if (Object.keys(root).length === 0) {
    result.warnings.push({ message: 'the configuration file is empty; using the defaults', fields: { path } });
  }
  readObject(path, '', root, result);
  return result;
}

function readObject(path: string, prefix: string, object: Readonly<Record<string, unknown>>, result: FileResult): void {
  for (const [given, value] of Object.entries(object)) {
    const key = prefix + given.toLowerCase();
    const known = OPTION_BY_KEY.get(key);
    if (value === null) continue;
    if (known !== undefined && isLeftOver(known[0])) {
      result.warnings.push({ message: 'ignoring a key that etcd has removed', fields: { path, key } });
    } else if (known !== undefined) {
      readOption(path, key, known, value, result);
    } else if (OBJECT_KEYS.has(key)) {
      if (!isObject(value)) throw invalid(path, key, value, 'it must hold keys with values');
      readObject(path, `${key}/`, value, result);
    } else {
      const hint = given.includes(NO_BREAK_SPACE) && { hint: `the key ${NO_BREAK_HINT}` };
      const fields = { path, key: prefix + given, ...hint };
      result.warnings.push({ message: 'unknown key in the configuration file', fields });
    }
  }
}

function readOption(
  path: string,
  key: string,
  [alias, { spec }]: readonly [string, NamedOption],
  given: unknown,
  { values, warnings }: FileResult,
): void {
  // Empty text leaves a URL list or a choice at its default.
  if (given === '' && (spec.type === 'urls' || spec.choices !== undefined)) return;
  // So does 0 for this option, which the flag rejects.
  if (given === 0n && spec.name === 'self-signed-cert-validity') return;
  try {
    values.set({
      alias,
      value: valueFromFile(spec, given),
      text: shown(given),
    });
  } catch (error) {
    if (!(error instanceof ValueProblem)) throw error;
    const problem = invalid(path, key, given, error.message);
    if (!UNREAD_BY_ETCD.test(key)) throw problem;
    warnings.push({ message: 'ignoring an invalid value', fields: { error: problem.message } });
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
export function parseYaml(path: string, text: string): unknown {
  try {
    const first = firstDocument(text);
    const document = first === undefined || first.errors.length === 0 ? first : repairedDocument(text, first);
    return document?.toJS({ maxAliasCount: ALIASES_MAX });
  } catch (error) {
    const reason = error instanceof Error ? error.message.split('\n', 1)[0] : String(error);
    throw new ConfigError(`--config-file ${path}: ${reason}`);
  }
}

function firstDocument(text: string): Document | undefined {
  const options = { version: '1.1', uniqueKeys: false, customTags: goYamlTags, logLevel: 'silent' } as const;
  return parseAllDocuments(text, options)[0];
}

/** Inserts the white space that the standard requires and Go's library does not. Throws the first error otherwise. */
function repairedDocument(given: string, first: Document): Document {
  let text = given;
  let document: Document | undefined = first;
  for (let repairs = 0; repairs < REPAIRS_MAX && document !== undefined; repairs++) {
    const [problem] = document.errors;
    if (problem === undefined) return document;
    const at = missingSpaceAt(text, problem);
    if (at === undefined) break;
    text = `${text.slice(0, at)}${INDENT}${text.slice(at)}`;
    document = firstDocument(text);
  }
  throw first.errors[0];
}

/** White space at these places changes no value: before a comment, and before a continued list, map or quoted text. */
function missingSpaceAt(text: string, { code, message, pos: [at] }: YAMLError): number | undefined {
  if (at >= text.trimEnd().length) return undefined;
  if (code === 'BAD_INDENT' && message.startsWith('Flow')) return at;
  if (code !== 'MISSING_CHAR') return undefined;
  if (message.startsWith('Comments')) return at;
  const lineBreak = /^\r?\n/.exec(text.slice(at))?.[0];
  return message.startsWith('Missing closing') && lineBreak !== undefined ? at + lineBreak.length : undefined;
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
    if (typeof tag !== 'object') return true;
    // The library's plain float also matches a lone dot, which is a path.
    return !(REPLACED_TAGS.has(tag.tag) || REPLACED_FLOATS.has(tag.format ?? '') || tag.test?.test('.') === true);
  });
  return [NUMBER, FLOAT_TAG, ...kept];
}
