/** What the log and `quorate doctor` say about a member that waits to rejoin. */

export const REJOINING_WAIT =
  'a quorum of the other voters must commit an entry without it; of two voters, the other suffices ' +
  'if it runs a quorate release after 0.4.0 and has no change of the voters pending';

export const REJOINING_ADVICE =
  'start or reconnect the other voters; if they are lost, or all run and none serves, stop every member and run ' +
  '`quorate recover DIR...` with all surviving data directories, also those of learners and recently removed members';
