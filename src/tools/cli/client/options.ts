/** Reads the settings of a connection from etcdctl's flags and ETCDCTL_* variables. A flag overrides its variable. */
import type { Options } from 'yargs';
import { parseGoBool, parseGoDurationMs } from '#adapters/config/go-values.ts';
import { TIMER_MS_MAX } from '#core/ports/clock.ts';
import { BadArguments, type Args } from '../data/command-parts.ts';
import { CLIENT_FLAGS, type ClientFlagName } from './flags.ts';

/** An empty text and a time of 0 stand for an option that is not set. */
export interface ConnectionSettings {
  /** Each is `host:port`, or a URL. */
  readonly endpoints: readonly string[];
  readonly srv: { readonly domain: string; readonly name: string; readonly isTlsOnly: boolean };
  /** Paths of PEM files. */
  readonly cacert: string;
  readonly cert: string;
  readonly key: string;
  readonly requiresTls: boolean;
  readonly skipVerify: boolean;
  /** `name` or `name:password`. */
  readonly user: string;
  /** Undefined if it is not set. */
  readonly password: string | undefined;
  readonly token: string;
  readonly dialTimeoutMs: number;
  readonly commandTimeoutMs: number;
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
}

/** The options have no default in yargs, so that the arguments show which of them were given. */
export function connectionOptions(env: NodeJS.ProcessEnv, endpointsHelp?: string): Record<string, Options> {
  const options: Record<string, Options> = {};
  for (const [name, { describe, fallback, isBoolean, alias }] of Object.entries(CLIENT_FLAGS)) {
    if (describe === undefined) continue;
    // --help names a variable instead of its value, which may be a password.
    const defaultDescription = env[variableOf(name)] ? `$${variableOf(name)}` : fallback;
    options[name] = {
      type: isBoolean === true ? 'boolean' : 'string',
      describe: name === 'endpoints' ? (endpointsHelp ?? describe) : describe,
      ...(alias !== undefined && { alias }),
      ...(defaultDescription !== undefined && { defaultDescription }),
    };
  }
  return options;
}

export function connectionSettings(args: Args, env: NodeJS.ProcessEnv = process.env): ConnectionSettings {
  const values = (name: ClientFlagName): string[] =>
    [args[name] ?? (env[variableOf(name)] || CLIENT_FLAGS[name].fallback) ?? []].flat().map(String);
  const text = (name: ClientFlagName): string => values(name).at(-1) ?? '';
  const invalid = (name: ClientFlagName, expected: string): never => {
    const source = name in args ? `--${name}` : variableOf(name);
    throw new BadArguments(`invalid argument ${JSON.stringify(text(name))} for ${source}: ${expected}`);
  };
  const isTrue = (name: ClientFlagName): boolean => parseGoBool(text(name)) ?? invalid(name, 'true or false');
  const milliseconds = (name: ClientFlagName): number => {
    const value = parseGoDurationMs(values(name).at(-1) ?? '0s') ?? -1;
    return value >= 0 ? Math.min(value, TIMER_MS_MAX) : invalid(name, 'a time like 2s or 1m30s');
  };
  const endpoints = values('endpoints')
    .flatMap((list) => list.split(','))
    .map((endpoint) => endpoint.trim().replace(/^"(.*)"$/, '$1'))
    .filter((endpoint) => endpoint !== '');
  return {
    endpoints: endpoints.length > 0 ? [...new Set(endpoints)] : invalid('endpoints', 'host:port or a URL'),
    srv: { domain: text('discovery-srv'), name: text('discovery-srv-name'), isTlsOnly: !isTrue('insecure-discovery') },
    cacert: text('cacert'),
    cert: text('cert'),
    key: text('key'),
    requiresTls: !isTrue('insecure-transport'),
    skipVerify: isTrue('insecure-skip-tls-verify'),
    user: text('user'),
    password: values('password').at(-1),
    token: text('auth-jwt-token'),
    dialTimeoutMs: milliseconds('dial-timeout'),
    commandTimeoutMs: milliseconds('command-timeout'),
    keepaliveMs: milliseconds('keepalive-time'),
    keepaliveTimeoutMs: milliseconds('keepalive-timeout'),
  };
}

export function isGiven(args: Args, env: NodeJS.ProcessEnv, name: ClientFlagName): boolean {
  return args[name] !== undefined || Boolean(env[variableOf(name)]);
}

function variableOf(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}
