/** The problems that a member's checks of itself report. The server, `quorate doctor` and the dashboard share them. */
import type { Metrics } from './metrics-text.ts';

/** By check and by the value of the label `problem`. Details are only logged, because they name paths and URLs. */
export const SELF_CHECK_PROBLEMS = {
  start: {
    'config-file': 'could not start again: its configuration file is missing or invalid',
    'client-tls': 'could not start again: its client TLS files cannot be loaded',
    'peer-tls': 'could not start again: its peer TLS files cannot be loaded',
    'peer-handshake': 'is connected to a peer, but a new TLS connection to that peer fails',
    'jwt-key': 'could not start again: its JWT keys cannot be loaded',
    'backup-key': 'could not start again: its backup key cannot be loaded',
    'backup-key-changed': 'encrypts the backup with another key than its next start would load',
    'data-dir': 'would not find its WAL or its database at the next start',
    error: 'could not check its files',
  },
  backup: {
    unwritable: 'cannot write to the backup destination',
    'no-backup': 'finds no backup at its destination',
    'other-key': 'has another key than the newest backup',
    behind: 'finds only an outdated backup at its destination',
    incomplete: 'finds that the newest state of the backup lacks objects',
    mixed: 'finds the logs of two clusters in the newest backup, which cannot be restored',
    superseded: 'writes a generation that a restore would not choose',
    shadowing: 'finds several histories with data in the backup, between which a restore does not choose',
    archived: 'finds an archived object in the newest state of the backup, which a restore cannot read',
    'history-lost': "does not write the backup, because the destination has lost this cluster's history",
    'needs-key': 'does not write the backup, because that is encrypted and the member has no key',
    error: 'cannot list the backup destination',
  },
} as const;

export type SelfCheckName = keyof typeof SELF_CHECK_PROBLEMS;
export type ProblemName<Check extends SelfCheckName> = keyof (typeof SELF_CHECK_PROBLEMS)[Check] & string;

export interface Problem<Check extends SelfCheckName> {
  readonly name: ProblemName<Check>;
  /** For the log. */
  readonly detail?: string;
}

/** The query parameter of /metrics that starts the checks. A later scrape has their results. */
export const SELF_CHECK_PARAMETER = 'self-check';

export interface ReportedProblem {
  readonly name: string;
  /** A predicate for the member's name. */
  readonly text: string;
}

/** Includes problems that only a later release knows. */
export function reportedProblems(metrics: Metrics, check: SelfCheckName): ReportedProblem[] {
  const texts = new Map<string, string>(Object.entries(SELF_CHECK_PROBLEMS[check]));
  return (metrics.get('quorate_self_check_problem') ?? [])
    .filter(({ labels, value }) => labels['check'] === check && value > 0)
    .map(({ labels: { problem: name = '' } }) => ({ name, text: texts.get(name) ?? `reports the problem "${name}"` }));
}
