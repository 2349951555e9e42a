/** The name and password with which a command authenticates. */
import { createInterface } from 'node:readline';
import { BadArguments } from '../data/command-parts.ts';
import type { ConnectionSettings } from './options.ts';

export interface Login {
  readonly name: string;
  readonly password: string;
}

/**
 * The logins to try. `--user a:b --password c` has two readings: etcdctl takes `a:b` for the name, and earlier releases
 * of quorate took `b` for the password.
 */
export async function loginsOf({ user, password }: ConnectionSettings): Promise<Login[]> {
  if (user === '') return [];
  const colon = user.indexOf(':');
  if (colon === -1) return [{ name: user, password: password ?? (await promptForPassword()) }];
  const split = { name: user.slice(0, colon), password: user.slice(colon + 1) };
  return password ? [split, { name: user, password }] : [split];
}

/** Reads one line from stdin. A terminal does not echo it, because readline has no output. */
async function promptForPassword(): Promise<string> {
  const { stdin, stderr } = process;
  const lines = createInterface({ input: stdin, terminal: stdin.isTTY });
  lines.on('SIGINT', () => {
    lines.close();
    process.kill(process.pid, 'SIGINT');
  });
  if (stdin.isTTY) stderr.write('Password: ');
  try {
    for await (const line of lines) return line;
  } finally {
    lines.close();
    if (stdin.isTTY) stderr.write('\n');
  }
  throw new BadArguments('--user needs a password: enter it on stdin, or set --password or ETCDCTL_PASSWORD');
}
