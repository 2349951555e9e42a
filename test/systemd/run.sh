#!/usr/bin/env bash
# `npm run systemd:test`: runs test/systemd in its own network and mount namespaces. Needs root, systemd-nspawn and mmdebstrap.
# QUORATE_ARCHIVE names a release archive; by default, one is built.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

for tool in systemd-nspawn mmdebstrap nsenter ip; do
  command -v "$tool" >/dev/null || { echo "systemd:test needs $tool" >&2; exit 3; }
done
[ "$(id -u)" = 0 ] || { echo 'systemd:test needs root' >&2; exit 3; }

export QUORATE_SYSTEMD_ROOT="$PWD/.cache/systemd-root"
if [ ! -d "$QUORATE_SYSTEMD_ROOT" ]; then
  rm -rf "$QUORATE_SYSTEMD_ROOT.partial"
  mkdir -p .cache
  mmdebstrap --quiet --variant=essential --include=systemd,dbus,passwd,libstdc++6 bookworm "$QUORATE_SYSTEMD_ROOT.partial"
  mv "$QUORATE_SYSTEMD_ROOT.partial" "$QUORATE_SYSTEMD_ROOT"
fi
QUORATE_ARCHIVE="${QUORATE_ARCHIVE:-$(npm run -s release -- "$(node -p process.arch)")}"
export QUORATE_ARCHIVE

exec unshare --net --mount bash -ec '
  mount -t tmpfs tmpfs /run
  ip link set lo up
  ip link add lan type bridge
  ip address add 10.0.0.1/24 dev lan
  ip link set lan up
  exec npm run -s unit -- test/systemd "$@"' run.sh "$@"
