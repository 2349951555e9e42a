#!/usr/bin/env bash
# Runs the tests on real Kind and kubeadm clusters (docs/internals/testing.md):
#
#   npm run kind:test [-- <scenario>... <vitest option>...]    a scenario is test/kind/<scenario>.test.ts
#   npm run kind:test -- --exec <command>...                   runs a command beside the tests' Docker engine instead
#
# Only the downloads use the machine's network. The rest runs in new network, mount and PID namespaces, so it has no route out and
# no process outlives it. On a machine that cannot run the tests, it prints the reason and exits with status 0,
# or fails if CI=true.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$repo"
[ "${CI:-}" = true ] || trap '[ $? -ne $UNAVAILABLE ] || exit 0' EXIT

if [ "${1:-}" = --exec ]; then
  command=("${@:2}")
else
  files=()
  while [ $# -gt 0 ] && [[ $1 != -* ]]; do
    [ -e "test/kind/$1.test.ts" ] || {
      say "unknown scenario $1; choose from: $(basename -s .test.ts test/kind/*.test.ts | xargs)"
      exit 2
    }
    files+=("test/kind/$1.test.ts")
    shift
  done
  command=(env TEST_SUITE=kind TEST_REPORTER=verbose npm run -s unit -- "${files[@]:-test/kind/}" --no-file-parallelism "$@")
fi

[ "$(uname -sm)" = 'Linux x86_64' ] || unavailable 'these tests need Linux on x86-64'
[ "$(id -u)" -eq 0 ] || unavailable 'only root can start a Docker engine'
for tool in docker dockerd runc iptables ip unshare flock; do require "$tool" 'to run a Docker engine'; done
namespaces=(unshare --net --mount --pid --mount-proc --fork --kill-child)
"${namespaces[@]}" true || unavailable 'namespaces cannot be created here'

bash "$here/download.sh"
node --input-type=module --eval "
  import { ensureBundle, ensureDependencies } from './scripts/setup.mjs';
  ensureDependencies();
  ensureBundle();"
if [ -n "${ETCD_BIN_DIR:-}" ]; then bash scripts/fetch-etcd.sh; fi # Only checks the folder.
# Some scenarios need etcd 3.5 whatever ETCD_BIN_DIR holds, and cannot download it themselves.
ETCD_BIN_DIR='' bash scripts/fetch-etcd.sh || say 'the scenarios that need this etcd cannot run'
# These scenarios install the archive that the README builds, which needs the network.
case "${command[*]} " in *kubeadm-adopt* | *kubeadm-trial* | *' test/kind/ '*) npm run -s release -- x64 ;; esac
# These start from the previous release, whose build needs it too.
case "${command[*]} " in *chart-dependency* | *kubeadm-adopt-upgrade* | *' test/kind/ '*)
  node --input-type=module --eval "
    import { previousArchive } from './test/kind/support/previous-release.ts';
    await previousArchive();" || say 'the scenarios that start from the previous release cannot run'
  ;;
esac
mkdir -p .cache/kind

# Concurrent runs each lock an engine directory of their own. It keeps its images for the next run.
for ((slot = 0; ; slot++)); do
  mkdir -p "$cache/engine-$slot"
  exec 9>"$cache/engine-$slot/lock"
  if flock --nonblock 9; then break; fi
done
"${namespaces[@]}" bash "$here/engine.sh" "$slot" "${command[@]}"
