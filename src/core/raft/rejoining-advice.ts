/** What the log and `quorate doctor` say about a member that waits to rejoin, and about a lost quorum. */

export const REJOINING_WAIT =
  'a quorum of the other voters must commit an entry without it; of two voters, the other suffices ' +
  'if it runs quorate and has no change of the voters pending';

const DIRECTORIES = 'all surviving data directories, also those of learners and recently removed members';

/** The way out of a quorum loss on a machine that has the CA's key, or kubeadm's certificates. */
export const RECOVER = `stop every member and run \`quorate recover DIR...\` with ${DIRECTORIES}. It shows what each would lose`;

/** The way out that needs nothing but a data directory. */
export const FORCE_NEW_CLUSTER =
  `stop every member, run \`quorate inspect DIR\` on ${DIRECTORIES}, and start the newest with --force-new-cluster. ` +
  'That loses the writes that it lacks, and reuses their revisions, so restart every client that watches';

/** For an unknown kind of installation. */
export const ANY_WAY_OUT = `use \`quorate recover\` on a cluster from \`quorate init\` or \`adopt\`, or restore the backup under Helm. Otherwise ${FORCE_NEW_CLUSTER}`;

export function rejoiningAdvice(wayOut: string): string {
  return `start or reconnect the other voters; if they are lost, or all run and none serves, ${wayOut}`;
}
