import { redactUrlsIn } from '#core/base/redact-url.ts';

export const NO_BREAK_SPACE = '\u00a0';
export const NO_BREAK_HINT = 'contains a no-break space (U+00A0): replace it with a plain space';

/** An invalid configuration. The message is one line that names the option and its value. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  /** 2 for command-line usage errors, as in etcd; otherwise 1. */
  readonly exitCode: number;

  constructor(line: string, exitCode = 1) {
    super(redactUrlsIn(line.replaceAll(/\s*[\r\n]+\s*/g, ' ')));
    this.exitCode = exitCode;
  }
}

/** The error for an invalid option value. `source` names where it was set, such as `flag --name`. */
export function invalidValue(source: string, value: string, problem: string, exitCode = 1): ConfigError {
  return new ConfigError(`invalid value ${JSON.stringify(value)} for ${source}: ${problem}`, exitCode);
}
