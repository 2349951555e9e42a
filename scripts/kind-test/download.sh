#!/usr/bin/env bash
# Downloads what the test images are made of into $QUORATE_KIND_DIR/downloads. What is there already is kept.
# Exits with status 3 and prints the reason if this machine cannot get it.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# Runs `<command> <partial path>` unless downloads/<name> exists. The rename keeps an interrupted download from looking complete.
download() {
  local target="$downloads/$1" log="$downloads/$1.log"
  [ ! -e "$target" ] || return 0
  say "downloading $1"
  rm -rf "$target.partial"
  if ! "$2" "$target.partial" >"$log" 2>&1; then
    tail -n 5 "$log" >&2
    return 1
  fi
  mv "$target.partial" "$target"
}

kind_module() {
  GOBIN="$1" CGO_ENABLED=0 go install "sigs.k8s.io/kind@$KIND_VERSION" &&
    cp -r --no-preserve=mode "$(go env GOMODCACHE)/sigs.k8s.io/kind@$KIND_VERSION/images/base/files" "$1/node-files"
}

# The test engine has no network, so the machine's own engine pulls.
stock_images() {
  docker pull "$STOCK_NODE_IMAGE" && docker pull busybox:1.36 && docker pull busybox:1.37 &&
    docker save --output "$1" "$STOCK_NODE_IMAGE" busybox:1.36 busybox:1.37
}

conda_packages() {
  micromamba create --quiet --yes --prefix "$1" --override-channels --channel conda-forge \
    kubernetes-{server,node,client}="$KUBERNETES_VERSION" coredns=1.8.4
}

debian_root() {
  local packages=(
    systemd systemd-sysv dbus containerd runc containernetworking-plugins iptables iproute2 conntrack ethtool mount procps kmod
    curl ca-certificates busybox-static catatonit hostname jq
  )
  unshare --mount mmdebstrap --variant=apt --format=tar --include="${packages[*]}" --aptopt='APT::Sandbox::User "root"' \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt=force-unsafe-io \
    bookworm "$1" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
}

mkdir -p "$downloads"
exec 9>"$downloads/lock"
flock 9

has_packages() { [ -e "$downloads/$CONDA" ] && [ -e "$downloads/$DEBIAN" ]; }

[ -e "$downloads/$KIND" ] || require go 'to build kind'
if ! has_packages && docker info >/dev/null 2>&1; then download "$STOCK" stock_images || true; fi
if ! has_packages && [ ! -e "$downloads/$STOCK" ]; then
  for tool in micromamba mmdebstrap; do require "$tool" "to assemble a node image, as $STOCK_NODE_IMAGE was not pulled"; done
  download "$CONDA" conda_packages &
  download "$DEBIAN" debian_root &
fi
download "$KIND" kind_module &
wait
[ -e "$downloads/$KIND" ] || unavailable 'kind could not be built; the last lines of its log are above'
[ -e "$downloads/$STOCK" ] || has_packages || unavailable 'the packages for the node image could not be downloaded'
