#!/bin/bash
# client.sh <endpoints> <argument>...: runs etcdctl with the password and the certificates of the member's variables.
set -eu
export ETCDCTL_ENDPOINTS="$1"
shift

password="${ETCD_ROOT_PASSWORD:-}"
if [ -n "${ETCD_ROOT_PASSWORD_FILE:-}" ]; then
  # As in the server, a byte-order mark, a CR and blank lines are no part of the password.
  password="$(LC_ALL=C sed -E '1s/^(\xef\xbb\xbf|\xff\xfe|\xfe\xff)//; s/\x00|\r//g; /^\s*$/d' "$ETCD_ROOT_PASSWORD_FILE")"
fi
if [ -n "$password" ]; then export ETCDCTL_USER=root ETCDCTL_PASSWORD="$password"; fi

IFS=' ,;' read -ra flags <<<"${ETCD_EXTRA_AUTH_FLAGS:-}"
if [ "${ETCD_AUTO_TLS:-}" = true ]; then flags+=(--insecure-skip-tls-verify); fi
for pair in CERT:CERT KEY:KEY CACERT:TRUSTED_CA; do
  own="ETCDCTL_${pair%:*}" members="ETCD_${pair#*:}_FILE"
  if [ -z "${!own:-}" ] && [ -f "${!members:-}" ]; then export "$own=${!members}"; fi
done
# A login can exceed the default of 2 s on a member with a CPU limit.
export ETCDCTL_DIAL_TIMEOUT="${ETCDCTL_DIAL_TIMEOUT:-15s}"
unset ETCDCTL_API
exec etcdctl "${flags[@]}" "$@"
