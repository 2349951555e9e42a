/** etcdctl's global flags. As in etcdctl, they may stand before, between or after the words of a command. */
import { parseGoBool } from '#adapters/config/go-values.ts';
import { findOption } from '#adapters/config/options.ts';

export interface ClientFlag {
  /** A flag without a description is accepted, but has no effect. */
  readonly describe?: string;
  readonly fallback?: string;
  readonly isBoolean?: boolean;
  readonly alias?: string;
}

const FLAGS = {
  endpoints: { fallback: '127.0.0.1:2379', describe: 'the members to try, separated by commas' },
  cacert: { describe: 'the CA certificates that the server is verified with' },
  cert: { describe: 'the client certificate' },
  key: { describe: "the client certificate's key" },
  user: { describe: 'name[:password]; prompts for a missing password' },
  password: { describe: 'the password, if --user has none' },
  'auth-jwt-token': { describe: 'a token, in place of --user' },
  'insecure-skip-tls-verify': { isBoolean: true, fallback: 'false', describe: 'do not verify the server' },
  'insecure-transport': { isBoolean: true, fallback: 'true', describe: 'false: use TLS without other TLS options' },
  'dial-timeout': { fallback: '2s', describe: 'how long connecting may take' },
  'command-timeout': { describe: 'how long a request may take; by default 1m, and no limit for a snapshot' },
  'keepalive-time': { fallback: '0s', describe: 'the time between pings, at least 10s; 0s: no pings' },
  'keepalive-timeout': { fallback: '6s', describe: 'how long the response to a ping may take' },
  'discovery-srv': { alias: 'd', describe: 'a domain whose SRV records name the endpoints' },
  'discovery-srv-name': { describe: 'the suffix of the service in those records' },
  'insecure-discovery': { isBoolean: true, fallback: 'true', describe: 'accept records of endpoints without TLS' },
  'max-request-bytes': {},
  'max-recv-bytes': {},
  debug: { isBoolean: true },
  hex: { isBoolean: true },
} satisfies Record<string, ClientFlag>;

export type ClientFlagName = keyof typeof FLAGS;
export const CLIENT_FLAGS: Readonly<Record<ClientFlagName, ClientFlag>> = FLAGS;

const GLOBAL_FLAGS = Object.entries<ClientFlag>({ ...CLIENT_FLAGS, 'write-out': { alias: 'w' } });

export interface GivenFlag {
  readonly name: string;
  /** The flag and its value, in a form that yargs reads as etcdctl would. */
  readonly words: readonly string[];
}

export interface CommandLine {
  /** The command, with its own arguments and options. */
  readonly command: readonly string[];
  readonly flags: readonly GivenFlag[];
  /** `--` and all that follows it. */
  readonly tail: readonly string[];
}

export function splitCommandLine(argv: readonly string[]): CommandLine {
  const command: string[] = [];
  const flags: GivenFlag[] = [];
  const tail = [...argv];
  while (tail.length > 0 && tail[0] !== '--') {
    const word = tail.shift() ?? '';
    const [, written, attached] = /^(--[^=]+)(?:=(.*))?$/s.exec(word) ?? /^(-\w)(?:=?(.+))?$/s.exec(word) ?? [];
    const found = GLOBAL_FLAGS.find(([name, { alias }]) => written === `--${name}` || written === `-${alias}`);
    if (found === undefined || isServerFlag(word)) {
      command.push(word);
      continue;
    }
    const [name, { isBoolean = false }] = found;
    const takesNext = !isBoolean || tail[0] === 'true' || tail[0] === 'false';
    flags.push({ name, words: wordsOf(name, attached ?? (takesNext ? tail.shift() : undefined), isBoolean) });
  }
  return { command, flags, tail };
}

/** The server's flags may have a single dash, so `-data-dir` is not `-d ata-dir`. */
function isServerFlag(word: string): boolean {
  return findOption(word.slice(1).replace(/=.*/s, '')) !== undefined;
}

function wordsOf(name: string, value: string | undefined, isBoolean: boolean): string[] {
  if (value === undefined) return [`--${name}`];
  // yargs rejects a word that is no boolean as an unknown argument.
  if (isBoolean) return [`--${name}`, String(parseGoBool(value) ?? value)];
  // yargs strips quotes from an attached value, and takes a separate one that starts with a dash for a flag.
  return value.startsWith('-') ? [`--${name}=${value}`] : [`--${name}`, value];
}
