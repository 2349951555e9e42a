import { EntryType, decodeConfChange, type Entry } from '#core/gen/raftpb.ts';
import { decodeMember, type Member } from '#core/membership/member.ts';

/** The members that these entries add, or change. */
export function membersIn(entries: readonly Entry[]): Member[] {
  return entries.flatMap(({ type, data }) => {
    if (type !== EntryType.EntryConfChange) return [];
    const { context } = decodeConfChange(data);
    return context.length > 0 ? [decodeMember(context)] : [];
  });
}
