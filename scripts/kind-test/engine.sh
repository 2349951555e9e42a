#!/usr/bin/env bash
# engine.sh <slot> <command>...: runs a command with a private Docker engine that has the node image. run.sh starts it as the first
# process of new namespaces.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
dir="$cache/engine-$1"
cgroup="quorate-kind-$1"
shift

remove_containers() {
  docker ps --all --quiet | xargs --no-run-if-empty docker rm --force --volumes
  docker volume ls --quiet | xargs --no-run-if-empty docker volume rm
  docker network prune --force
  docker image prune --force --filter until=24h
} >/dev/null

stop_engine() {
  if docker info >/dev/null 2>&1; then remove_containers || true; fi
  kill "$engine" 2>/dev/null || true
  wait "$engine" || true
  find /sys/fs/cgroup/{,*/}"$cgroup" -depth -type d -delete 2>/dev/null || true
}

ip link set lo up
# These hide the machine's containerd, and the files of the developer's own kind-up.
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs "$repo/.cache/kind"
mkdir /run/bin
echo '{}' >/run/daemon.json
export DOCKER_HOST="unix://$dir/docker.sock" KUBECONFIG=/run/kubeconfig PATH="/run/bin:$downloads/$KIND:$PATH"
unset DOCKER_CONTEXT KIND_EXPERIMENTAL_DOCKER_NETWORK {HTTP,HTTPS,NO}_PROXY {http,https,no}_proxy

setsid dockerd --config-file /run/daemon.json --data-root "$dir/data" --host "$DOCKER_HOST" --dns 127.0.0.1 \
  --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$cgroup" \
  --add-runtime "held-capabilities=$here/runc.sh" --default-runtime held-capabilities >"$dir/log" 2>&1 &
engine=$!
trap stop_engine EXIT
trap 'exit 130' INT TERM
until docker info >/dev/null 2>&1; do
  if ! kill -0 "$engine" 2>/dev/null || [ "$SECONDS" -gt 180 ]; then
    tail -n 5 "$dir/log" >&2
    unavailable 'dockerd does not start here; its last log lines are above'
  fi
  sleep 0.5
done
# A run that was killed has left its containers.
remove_containers

# kind is a static program, so it makes an image by itself.
docker image inspect probe >/dev/null 2>&1 || tar -C "$downloads/$KIND" -c kind | docker import - probe >/dev/null
docker run --rm --privileged --cgroupns=private probe /kind version >/dev/null || unavailable 'privileged containers do not run here'

QUORATE_NODE_IMAGE="$(bash "$here/node-image.sh")"
export QUORATE_NODE_IMAGE
docker run --rm --entrypoint cat "$QUORATE_NODE_IMAGE" /usr/bin/kubectl >/run/bin/kubectl
chmod +x /run/bin/kubectl
# Whatever its status, a failed command must not look like a skipped one.
"$@" || exit 1
