import { expect, vi } from 'vitest';
import type { CheckName, Report } from '#tools/doctor/checks.ts';
import { runQuorate } from '../../support/run-subcommand.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { WAIT_MS } from '../../support/until.ts';

/** Doctor shares its process with concurrent tests, which can block it for a second while it dials a healthy member. */
const DIAL_TIMEOUT = '--dial-timeout=5s';
/** Only for expectSoon(), which polls again if a healthy member misses them. */
export const SHORT_TIMEOUTS = ['--dial-timeout=1s', '--command-timeout=1s'];

/** The findings of each check, as lines of `status [members] evidence`. */
export type Examination = Record<CheckName, string> & {
  readonly exitCode: number;
  /** The warnings, failures and unknown results of all checks. */
  readonly problems: readonly string[];
};

export async function examine(server: Pick<ServerProcess, 'clientUrl'>, ...flags: string[]): Promise<Examination> {
  const words = [`--endpoints=${server.clientUrl}`, '-wjson', DIAL_TIMEOUT, ...flags];
  const { exitCode, out, error } = await runQuorate('doctor', ...words);
  expect(out, error).not.toBe('');
  const checks = (JSON.parse(out) as Report).checks.map(({ name, findings }) => ({
    name,
    lines: findings.map(({ status, members, evidence }) => `${status} [${members.join()}] ${evidence}`),
  }));
  const problems = checks.flatMap(({ name, lines }) =>
    lines.filter((line) => /^(?:warning|failure|unknown)/.test(line)).map((line) => `${name}: ${line}`),
  );
  const texts = Object.fromEntries(checks.map(({ name, lines }) => [name, lines.join('\n')]));
  return { ...(texts as Record<CheckName, string>), exitCode, problems };
}

/** Polls for a finding that takes a while to appear. */
export async function expectSoon(
  server: ServerProcess,
  check: CheckName,
  finding: RegExp,
  ...flags: string[]
): Promise<void> {
  const attempt = async (): Promise<void> => expect((await examine(server, ...flags))[check]).toMatch(finding);
  await vi.waitFor(attempt, { timeout: WAIT_MS, interval: 300 });
}
