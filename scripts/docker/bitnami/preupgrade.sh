#!/bin/bash
# Refuses an upgrade to another replicaCount. This image adds and removes no members, so fewer pods could lose the quorum.
set -eu

refuse() {
  echo "quorate: $*" >&2
  exit 1
}

sleep "${ETCD_PREUPGRADE_START_DELAY:-0}"
# In this job, the variable lists the client URLs of the pods that the upgrade will leave.
IFS=, read -ra pods <<<"${ETCD_INITIAL_CLUSTER:-}"
# replicaCount=0 only stops the members.
[ "${#pods[@]}" -gt 0 ] || exit 0
endpoints="$(printf '%s,' "${pods[@]#*=}")"
list="$("${0%/*}/client.sh" "${endpoints%,}" member list --write-out=simple)" ||
  refuse 'cannot list the members. If they are stopped, keep replicaCount, and upgrade with preUpgradeJob.enabled=false'
members="$(wc -l <<<"$list")"
[ "$members" -eq "${#pods[@]}" ] ||
  refuse "replicaCount is ${#pods[@]}, but the cluster has $members members: keep the count, or first change the members with etcdctl"
echo "The cluster keeps its $members members."
