#!/usr/bin/env bash
# Puts the tests' node image into the engine and prints its name. It is built once, and cached for other engines.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

if [ -e "$downloads/$STOCK" ]; then origin=stock; else origin=assembled; fi
version="$origin-$(cat "$here"/{common.sh,node-image.sh,assemble-node.sh,node/*} | sha256sum | cut -c 1-12)"
image="quorate-test-node:$version"
archive="$cache/node-$version.tar"

build() {
  local base="$STOCK_NODE_IMAGE" work="$cache/node-build"
  say "building the node image $image"
  rm -rf "$work"
  mkdir -p "$work/context"
  cp "$here"/node/{Dockerfile,isolate} "$work/context"
  if [ "$origin" = stock ]; then
    docker load --quiet --input "$downloads/$STOCK"
    docker save --output "$work/context/images.tar" busybox:1.36 busybox:1.37
  else
    base=quorate-test-node:base
    bash "$here/assemble-node.sh" "$work" "$base" "$work/context/images.tar"
  fi
  DOCKER_BUILDKIT=0 docker build --quiet --build-arg "BASE=$base" --tag "$image" "$work/context"
  docker save --output "$work/node.tar" "$image"
  rm -f "$cache"/node-*.tar
  mv "$work/node.tar" "$archive"
  rm -rf "$work"
}

if ! docker image inspect "$image" >/dev/null 2>&1; then
  exec 8>"$cache/node.lock"
  flock 8
  docker images --quiet quorate-test-node | xargs --no-run-if-empty docker rmi --force
  if [ -e "$archive" ]; then docker load --quiet --input "$archive"; else build; fi
fi >/dev/null
echo "$image"
