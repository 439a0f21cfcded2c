#!/usr/bin/env bash
# The steps that deploy.sh runs on a host. `bash current/host.sh coterie ARGS` runs the command line with its settings.
set -euo pipefail
release=$(cd "$(dirname "$0")" && pwd -P)
# This also validates the settings, before anything is stopped.
settings=$(node "$release/settings.cjs")
eval "$settings"
: "${WAIT:=120}"

# A subshell, so that PM2 does not inherit the secret.
coterie() (
  set -a
  eval "$settings"
  COTERIE_URLS=$(sed 's/[^,=]*=//g' <<<"$PEERS")
  COTERIE_CLUSTER=shop COTERIE_TLS=secret COTERIE_SECRET=${SECRET##*,}
  exec "$release/node_modules/.bin/coterie" "$@"
)

probe() { curl --silent --fail --noproxy '*' --max-time 5 "http://$address:$METRICS_PORT/$1"; }
is_ready() { probe readyz >/dev/null; }

# Prints 0 if no member answers.
feature_level() { coterie status --json 2>/dev/null | grep -o '"featureLevel":[0-9]*' | cut -d: -f2 || echo 0; }

restart() {
  ln -sfn "$1" ~/current || return
  if [[ $MANAGER == systemd ]]; then
    sudo -n systemctl restart shop
  else
    # Workers that never began to serve have nothing to hand over, and may hold the member with wrong settings.
    probe release >/dev/null || pm2 delete shop &>/dev/null || true
    pm2 startOrReload ~/current/ecosystem.config.cjs
  fi
}

save_for_boot() { [[ $MANAGER == systemd ]] || pm2 save; }

print_error() {
  if [[ -s $1/START_ERROR ]]; then
    cat "$1/START_ERROR"
  elif [[ $MANAGER == systemd ]]; then
    journalctl -u shop --no-pager --lines 40
  else
    pm2 logs shop --err --nostream --lines 40
  fi
}

await_ready() {
  local deadline=$((SECONDS + WAIT))
  until [[ $(probe release) == "${1##*/}" ]] && is_ready; do
    if ((SECONDS >= deadline)); then
      echo "$NAME is not ready after $WAIT s: see 'pm2 logs' or 'journalctl -u shop' there" >&2
      print_error "$1" >&2 || true
      coterie status --data-dir "$DATA_DIR" >&2
      return 1
    fi
    sleep 1
  done
  echo "$NAME is ready"
}

# An unknown feature level does not prevent this: a build that is too old refuses to start, and damages nothing.
roll_back() {
  local previous=$1
  local old_level=$2
  # A new host has no other release.
  [[ $previous != "$release" ]] || return 0
  if ((old_level > 0 && $(feature_level) > old_level)); then
    echo "$NAME keeps the failed release, because the feature level has risen from $old_level: deploy a fix"
    return
  fi
  echo "$NAME rolls back to ${previous##*/}"
  rm -f "$previous/START_ERROR"
  restart "$previous"
  await_ready "$previous"
  save_for_boot
}

# Keeps this release and the three newest others.
prune() {
  find "${release%/*}" -mindepth 1 -maxdepth 1 ! -path "$release" | sort -r | tail -n +4 |
    while read -r old; do rm -rf "$old"; done
}

case ${1:-} in
  install)
    # LevelDB is native, so each host installs its own modules.
    (cd "$release" && npm ci --omit=dev --no-audit --no-fund)
    [[ -e ~/current ]] || ln -sfn "$release" ~/current
    ;;
  update)
    # A single host has no quorum to protect.
    [[ $PEERS != *,* ]] || coterie members can-stop "$NAME" --wait "${WAIT}s"
    previous=$(readlink -f ~/current)
    level=$(feature_level)
    if ! { restart "$release" && await_ready "$release"; }; then
      roll_back "$previous" "$level" >&2
      exit 1
    fi
    save_for_boot
    prune
    ;;
  bootstrap | start)
    if is_ready; then
      echo "$NAME is already running, and keeps its release: use update"
      exit
    fi
    if [[ $1 == bootstrap ]]; then
      touch "$release/BOOTSTRAP"
      trap 'rm "$release/BOOTSTRAP"' EXIT
    fi
    restart "$release"
    # The host may become ready after this script has given up, when the others return.
    save_for_boot
    await_ready "$release"
    ;;
  coterie) coterie "${@:2}" ;;
  *)
    echo 'usage: bash host.sh coterie ARGS...' >&2
    exit 2
    ;;
esac
