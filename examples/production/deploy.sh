#!/usr/bin/env bash
# Deploys the folder of this script over SSH. It stops at the first failure. Run one deploy at a time.
set -euo pipefail
cd "$(dirname "$0")"

usage() {
  cat >&2 <<'END'
usage: bash deploy.sh COMMAND USER@HOST...

  bootstrap  start a new, empty cluster on all its hosts
  update     restart one host at a time, if the cluster can spare it; roll back a host that fails
  start      start the hosts that are not ready, all at once: for a cluster without a quorum
  install    only upload the code: before a restore

WAIT is the number of seconds to wait for each check (default: 120).
END
  exit 2
}

(($# >= 2)) || usage
command=$1
shift
release=releases/$(date -u +%Y%m%dT%H%M%SZ)-$$

# Runs a step of host.sh on a host.
step() {
  echo "$1: $2"
  ssh -n "$1" "WAIT=${WAIT:-120} bash $release/host.sh $2"
}

install() {
  tar -czf - --exclude=node_modules --exclude=.git --exclude='*.env' --exclude='.env.*' --exclude=key.txt . |
    ssh "$1" "mkdir -p $release && tar -xzf - -C $release"
  step "$1" install
}

case $command in
  install)
    for host; do install "$host"; done
    ;;
  update)
    for host; do
      install "$host"
      step "$host" update
    done
    ;;
  bootstrap | start)
    for host; do install "$host"; done
    # No host becomes ready without the others, so they start together.
    pids=()
    for host; do
      step "$host" "$command" &
      pids+=($!)
    done
    failed=0
    for pid in "${pids[@]}"; do wait "$pid" || failed=1; done
    ((failed == 0)) || exit 1
    ;;
  *) usage ;;
esac
echo "$command succeeded"
