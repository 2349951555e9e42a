/** `--deep`: asks the voters for their hashes at one revision. */
import { known, Missing, type MemberHash, type Observed } from '../../doctor/facts.ts';
import { areComparable } from '../../doctor/integrity.ts';
import { decodeHashKVResponse, decodeRangeResponse, encodeHashKVRequest, encodeRangeRequest } from '#core/gen/rpc.ts';
import { observe, PROBE_KEY, readStatus, type RpcProbe } from './prober.ts';

type Voter = Pick<RpcProbe, 'call' | 'memberId' | 'readError'>;

/** A compaction may remove the revision, or reach the members at different times. */
const ATTEMPTS = 3;

export async function readHashes(
  voters: readonly Voter[],
  timeoutMs: number,
): Promise<Map<string, Observed<MemberHash>>> {
  let hashes: Observed<MemberHash>[] = [];
  let previous: number | undefined;
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    const revision = await commonRevision(voters);
    // An idle cluster may be compacted at its current revision, which all members hash alike only as revision 0.
    const asked = revision === previous ? 0 : revision;
    hashes = await Promise.all(voters.map((voter) => observe(hashOf(voter, asked, timeoutMs))));
    if (!metCompaction(hashes)) break;
    previous = revision;
  }
  return new Map(hashes.map((hash, at) => [voters[at]?.memberId ?? '', hash]));
}

/** Whether a compaction has kept these hashes from being compared. */
function metCompaction(hashes: readonly Observed<MemberHash>[]): boolean {
  const given = hashes.flatMap((each) => known(each) ?? []).filter(({ hash }) => hash !== undefined);
  return (
    hashes.some((each) => each instanceof Missing && each.reason.includes('compacted')) ||
    given.some((a) => given.some((b) => !areComparable(a, b)))
  );
}

/** With a quorum, every member must reach the highest revision. Without one, only the lowest is common. */
async function commonRevision(voters: readonly Voter[]): Promise<number> {
  const statuses = await Promise.all(voters.map(({ call }) => readStatus(call)));
  const revisions = statuses.flatMap((status) => known(status)?.header?.revision ?? []).sort((a, b) => a - b);
  return revisions.at(voters.some(({ readError }) => readError === undefined) ? -1 : 0) ?? 0;
}

export async function hashOf({ call, readError }: Voter, revision: number, timeoutMs: number): Promise<MemberHash> {
  if (readError === undefined) {
    const { header } = decodeRangeResponse(
      await call('KV/Range', encodeRangeRequest({ key: PROBE_KEY, countOnly: true })),
    );
    if (header !== undefined && header.revision < revision) return { revision, compactRevision: 0, hash: undefined };
  }
  const response = await call('Maintenance/HashKV', encodeHashKVRequest({ revision }), timeoutMs);
  const { hash, compactRevision, hashRevision, header } = decodeHashKVResponse(response);
  // etcd 3.5 does not set hashRevision.
  return { hash, compactRevision, revision: revision || hashRevision || (header?.revision ?? 0) };
}
