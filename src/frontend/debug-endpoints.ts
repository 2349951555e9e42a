/** Adds the /debug/… routes of the client URLs. */
import { addProfiles } from '../http/debug/profiles.ts';
import { varsHandler } from '../http/debug/vars.ts';
import type { Routes } from '../http/routes.ts';
import { descriptorLimit } from '../observability/process-metrics.ts';
import type { LocalMember } from '../member/local-member.ts';
import { redactArguments } from './redact-arguments.ts';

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
  const load = async () => new (await import('../observability/inspector-profiler.ts')).InspectorProfiler();
  addProfiles(routes, load, commandLine);
}
