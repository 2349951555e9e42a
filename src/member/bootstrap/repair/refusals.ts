/** Says why a repair was refused, and what the operator can do. */
import type { RepairFacts, RepairStep } from './plan-repair.ts';

type Refusal = Extract<RepairStep, `refuse-${string}`>;

/** `failures` has a sentence for each source that was tried in vain. */
export function refusalAdvice(step: Refusal, facts: RepairFacts, failures: readonly string[], dataDir: string): string {
  const { database, readFailure } = facts;
  if (step === 'refuse-disabled')
    return 'No file was changed, because of --auto-repair=false. Start once without that flag to repair this member';
  const checkDisk = 'Check the disk and the permissions, and start again';
  if (step === 'refuse-unreadable') return `The storage cannot read new files either. ${checkDisk}`;
  const isIntact = database.verdict === 'sound' && database.appliedIndex > 0 && readFailure === undefined;
  const save = `quorate snapshot save --data-dir ${dataDir}${isIntact ? '' : ' --salvage'} FILE`;
  const restore = readFailure === undefined ? 'Restore' : `${checkDisk}. If the failure lasts, restore`;
  const advice = `${restore} a backup, or save ${isIntact ? 'the intact database' : 'what is readable'} with \`${save}\``;
  return [...failures, ...missingSource(facts), `${advice} and restore that`].join('. ');
}

function missingSource({ mode, peers, hasBackup, tried, offered }: RepairFacts): string[] {
  if (mode === 'forced' && peers !== 'none')
    return [
      '--force-new-cluster needs the data of this member, and no peer has replaced it yet. Force a healthy member',
    ];
  if (offered !== undefined) return ['No healthy peer responds. Start one, or free space, and start this member again'];
  if (tried.has('restore-backup')) return [];
  // The backup follows the WAL with a delay, so only an operator can decide to continue from it.
  if (hasBackup) return ['The end of the WAL is lost, and the backup may lack its last writes too'];
  // A cluster member knows no peer until its first start with storage format 2.
  return ['This member knows no peer and no backup that could repair it. If it has peers, remove it and add it again'];
}
