# Versions, paths and helpers of the scripts in this directory.
KIND_VERSION=v0.30.0
KUBERNETES_VERSION=1.34.3
STOCK_NODE_IMAGE=kindest/node:v1.34.0

# Names in the download directory. Each changes with its contents.
KIND="kind-$KIND_VERSION"
STOCK="stock-${STOCK_NODE_IMAGE#*:}.tar"
CONDA="conda-$KUBERNETES_VERSION"
DEBIAN=debian-bookworm-1.tar

# The exit status of a script that cannot run on this machine.
UNAVAILABLE=3

here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
repo="$(cd "$here/../.." && pwd)"
cache="${QUORATE_KIND_DIR:-/var/cache/quorate-kind}"
downloads="$cache/downloads"

say() { printf 'kind:test: %s\n' "$*" >&2; }

unavailable() {
  say "skipped: $*"
  exit "$UNAVAILABLE"
}

require() { command -v "$1" >/dev/null || unavailable "$1 is needed $2"; }
