/** Adds the /debug/… routes of the client URLs. */
import { addProfiles } from '#adapters/http/debug/profiles.ts';
import { varsHandler } from '#adapters/http/debug/vars.ts';
import type { Routes } from '#adapters/http/routes.ts';
import { descriptorLimit } from '#adapters/observability/process-metrics.ts';
import type { LocalMember } from '../wiring/local-member.ts';
import { redactUrl, redactUrlsIn } from '#core/base/redact-url.ts';
import { findOption } from '#adapters/config/options.ts';
import { whyNotRoot } from './root-only.ts';

export function addDebugEndpoints(routes: Routes, member: LocalMember, withProfiles: boolean): void {
  const commandLine = (): readonly string[] => redactArguments(process.argv);
  const vars = {
    commandLine,
    fileDescriptorLimit: descriptorLimit,
    memory: () => process.memoryUsage(),
    raft: () => member.raft.status(),
  };
  routes.exact('/debug/vars', varsHandler(vars));
  if (!withProfiles) return;
  const load = async () => new (await import('#adapters/observability/v8-profiler.ts')).V8Profiler();
  addProfiles(routes, { load, commandLine, whyNotRoot: (authorization) => whyNotRoot(member, authorization) });
}

// The command line as /debug/vars and /debug/pprof/cmdline serve it. Both are readable without authentication.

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
