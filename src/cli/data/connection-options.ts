/** The options of commands that connect to a running server. They are etcdctl's, and default to its ETCDCTL_* variables. */
import type { Options } from 'yargs';
import { milliseconds, text, type Args } from './command-parts.ts';

export interface ConnectionSettings {
  /** Each is `host:port`, or a URL. */
  readonly endpoints: readonly string[];
  /** Paths of PEM files; empty: none. */
  readonly cacert: string;
  readonly cert: string;
  readonly key: string;
  /** Empty for no authentication. */
  readonly user: string;
  readonly password: string;
  readonly skipVerify: boolean;
  readonly dialTimeoutMs: number;
}

/** `endpointsHelp` describes --endpoints. */
export function connectionOptions(env: NodeJS.ProcessEnv, endpointsHelp: string): Record<string, Options> {
  const option = (name: string, fallback: string, describe: string): Options => {
    const variable = `ETCDCTL_${name.toUpperCase()}`;
    const value = env[variable];
    // --help prints defaults, and a variable may hold a password.
    const hidden = value !== undefined && { defaultDescription: `$${variable}` };
    return { type: 'string', default: value ?? fallback, describe, ...hidden };
  };
  return {
    endpoints: option('endpoints', '127.0.0.1:2379', endpointsHelp),
    cacert: option('cacert', '', 'the CA certificates that the server is verified with'),
    cert: option('cert', '', 'the client certificate'),
    key: option('key', '', "the client certificate's key"),
    user: option('user', '', 'name[:password]'),
    password: option('password', '', 'the password, if --user has none'),
    'insecure-skip-tls-verify': { type: 'boolean', default: false, describe: 'do not verify the server' },
    'dial-timeout': { type: 'string', default: '2s', describe: 'how long connecting may take' },
  };
}

export function connectionSettings(args: Args): ConnectionSettings {
  const [, user = '', , password] = /^([^:]*)(:(.*))?$/s.exec(text(args, 'user')) ?? [];
  return {
    endpoints: text(args, 'endpoints').split(','),
    cacert: text(args, 'cacert'),
    cert: text(args, 'cert'),
    key: text(args, 'key'),
    user,
    password: password ?? text(args, 'password'),
    skipVerify: args['insecure-skip-tls-verify'] === true,
    dialTimeoutMs: milliseconds(args, 'dial-timeout'),
  };
}
