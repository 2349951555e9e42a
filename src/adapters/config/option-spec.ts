/** The type of a row in the option table (options.ts). */

/**
 * supported: does what etcd's option does.
 * noEffect: accepted; a value other than the default is reported once as without effect.
 * unsupported: recognised; a value other than the default fails startup with a one-line error.
 * removed: like unsupported, for an option that etcd has removed. In a variable or a file it only causes a warning.
 */
export type Support = 'supported' | 'noEffect' | 'unsupported' | 'removed';

/**
 * string   any text, or one of `choices`
 * bool     Go's spellings of true and false; bare on the command line
 * int      a signed integer; uint and uint32 are bounded as their names say
 * duration Go's syntax (1h2m3.5s) or days (7d). In a file, integer nanoseconds; quorate's own options take both there
 * urls     comma-separated URLs of the form scheme://host:port, or of unix sockets
 * origins  likewise, or *
 * list     comma-separated text; a list in a file
 * ignored  an obsolete flag that accepts any value and does nothing
 */
export type OptionType =
  'string' | 'bool' | 'int' | 'uint' | 'uint32' | 'duration' | 'urls' | 'origins' | 'list' | 'ignored';

export interface OptionSpec {
  readonly name: string;
  readonly type: OptionType;
  /** As it would be written on the command line. */
  readonly default: string;
  readonly help: string;
  readonly support: Support;
  readonly choices?: readonly string[];
  /** Earlier names, still accepted on the command line, in the environment and in a file. */
  readonly former?: readonly string[];
  /** Path in a configuration file, if it differs from the name. null if a file cannot set the option. */
  readonly fileKey?: string | null;
  /** Its value is never shown. */
  readonly secret?: true;
  /** Comma-separated values whose flag may be given several times. Otherwise the last occurrence wins. */
  readonly repeatable?: true;
  /** A list that a file nevertheless writes as comma-separated text. */
  readonly fileText?: true;
  /** A list whose items, such as host names, hold no white space, comma or semicolon. */
  readonly words?: true;
}

export interface OptionGroup {
  readonly title: string;
  readonly options: readonly OptionSpec[];
}
