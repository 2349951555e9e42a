/** The options set by one source, with the table's defaults for the rest. */
import { must } from '#core/base/assert.ts';
import { invalidValue } from './config-error.ts';
import { valueFromText, ValueProblem } from './option-value.ts';
import { type AnyOptionValue, findOption, type OptionName, type OptionValue, specOf } from './options.ts';

/** An explicitly set value. */
export interface Setting {
  /** The name it was set under, which may be a former name. */
  readonly alias: string;
  readonly value: AnyOptionValue;
  /** As it was written, for messages. */
  readonly text: string;
}

export class OptionValues {
  readonly #settings = new Map<OptionName, Setting>();
  /** Options that are set under both their present and a former name. */
  readonly #setTwice = new Set<OptionName>();

  /** If both names of an option are set, the former name wins in either order. */
  set(setting: Setting): void {
    const { name, current } = must(findOption(setting.alias), `option ${setting.alias}`);
    const previous = this.#settings.get(name);
    if (previous !== undefined && current !== (previous.alias === name)) {
      this.#setTwice.add(name);
      if (current) return;
    }
    this.#settings.set(name, setting);
  }

  unset(name: OptionName): void {
    this.#settings.delete(name);
  }

  isSetUnderBothNames(name: OptionName): boolean {
    return this.#setTwice.has(name);
  }

  isSet(name: OptionName): boolean {
    return this.#settings.has(name);
  }

  get<N extends OptionName>(name: N): OptionValue<N> {
    // The table's types match valueFromText(); test/unit/adapters/config/option-table.test.ts checks this.
    return (this.#settings.get(name)?.value ?? defaultOf(name)) as OptionValue<N>;
  }

  /** The value as it was written, or the default. */
  text(name: OptionName): string {
    return this.#settings.get(name)?.text ?? specOf(name).default;
  }

  settings(): IterableIterator<[OptionName, Setting]> {
    return this.#settings.entries();
  }
}

export function defaultOf(name: OptionName): AnyOptionValue {
  return valueFromText(specOf(name), specOf(name).default);
}

/** Parses `text` as the value of the option `alias`. `source` names its origin in errors. Throws ConfigError. */
export function parseSetting(alias: string, text: string, source: string, exitCode = 1): Setting {
  const { spec } = must(findOption(alias), `option ${alias}`);
  try {
    return { alias, value: valueFromText(spec, text), text };
  } catch (error) {
    if (!(error instanceof ValueProblem)) throw error;
    throw invalidValue(source, text, error.message, exitCode);
  }
}
