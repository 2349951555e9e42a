import type { Condition, MemberStatus } from '#server/status.ts';

/** The status of a cluster member in which just these conditions hold. */
export function statusWith(...conditions: (Condition | 'isSoleVoter')[]): MemberStatus {
  const status = {
    isChecking: false,
    isUnconfirmed: false,
    isNew: false,
    isRejoining: false,
    awaitsSnapshot: false,
    awaitsState: false,
    lacksData: false,
    isInDoubt: false,
    isDiffering: false,
    isUnreadable: false,
    isDamaged: false,
    isStalled: false,
    isWalDeleted: false,
    isSoleVoter: false,
  };
  for (const condition of conditions) status[condition] = true;
  return status;
}
