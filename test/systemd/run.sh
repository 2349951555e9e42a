#!/usr/bin/env bash
# `npm run systemd:test [-- FILE... VITEST-OPTION...]`: runs test/systemd, or the given files, in its own network and mount
# namespaces. Needs root, systemd-nspawn, mmdebstrap and bindfs.
# QUORATE_ARCHIVE names a release archive; by default, one is built.
# QUORATE_SYSTEMD_ROOT names the containers' root file system, which is built if it is missing and never changed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

for tool in systemd-nspawn mmdebstrap bindfs nsenter ip; do
  command -v "$tool" >/dev/null || { echo "systemd:test needs $tool" >&2; exit 3; }
done
[ "$(id -u)" = 0 ] || { echo 'systemd:test needs root' >&2; exit 3; }

QUORATE_SYSTEMD_ROOT="$(realpath -m "${QUORATE_SYSTEMD_ROOT:-.cache/systemd-root}")"
if [ ! -d "$QUORATE_SYSTEMD_ROOT" ]; then
  rm -rf "$QUORATE_SYSTEMD_ROOT.partial"
  mkdir -p "$(dirname "$QUORATE_SYSTEMD_ROOT")"
  mmdebstrap --quiet --variant=essential --include=systemd,dbus,passwd,libstdc++6,curl,openssl bookworm "$QUORATE_SYSTEMD_ROOT.partial"
  mv "$QUORATE_SYSTEMD_ROOT.partial" "$QUORATE_SYSTEMD_ROOT"
fi
QUORATE_ARCHIVE="${QUORATE_ARCHIVE:-$(npm run -s release -- "$(node -p process.arch)")}"
export QUORATE_ARCHIVE QUORATE_SYSTEMD_ROOT QUORATE_SYSTEMD_TESTS=yes TEST_SUITE=systemd

exec unshare --net --mount bash -ec '
  mount -t tmpfs tmpfs /run
  ip link set lo up
  ip link add lan type bridge
  ip address add 10.0.0.1/24 dev lan
  ip link set lan up
  exec npm run -s unit -- --no-file-parallelism "$@"' run.sh "$@"
