/** The command line as /debug/vars and /debug/pprof/cmdline serve it. Both are readable without authentication. */
import { redactUrl, redactUrlsIn } from '../base/redact-url.ts';
import { findOption } from '../config/options.ts';

const FLAG = /^(--?([\w-]+))(?:=(.*))?$/s;
const URL_FLAGS: ReadonlySet<string> = new Set(['backup-to', 'restore-from']);

export function redactArguments(argv: readonly string[]): string[] {
  return argv.map((argument, at) => {
    const [, , previousName = '', previousValue] = FLAG.exec(argv[at - 1] ?? '') ?? [];
    if (previousValue === undefined && isSensitive(previousName)) return redactValue(previousName, argument);
    const [, flag, name = '', value] = FLAG.exec(argument) ?? [];
    return value !== undefined && isSensitive(name) ? `${flag}=${redactValue(name, value)}` : redactUrlsIn(argument);
  });
}

function isSensitive(name: string): boolean {
  return URL_FLAGS.has(name) || findOption(name)?.spec.secret === true;
}

function redactValue(name: string, value: string): string {
  return URL_FLAGS.has(name) ? redactUrl(value) : '***';
}
