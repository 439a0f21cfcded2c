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

restart() {
  ln -sfn "$release" ~/current
  if [[ $MANAGER == systemd ]]; then
    sudo -n systemctl restart shop
  else
    # Workers that never began to serve have nothing to hand over, and may hold the member with wrong settings.
    probe release >/dev/null || pm2 delete shop &>/dev/null || true
    pm2 startOrReload ~/current/ecosystem.config.cjs
    pm2 save # for the next boot
  fi
}

await_ready() {
  local deadline=$((SECONDS + WAIT))
  until [[ $(probe release) == "${release##*/}" ]] && is_ready; do
    if ((SECONDS >= deadline)); then
      echo "$NAME is not ready after $WAIT s: see 'pm2 logs' or 'journalctl -u shop' there" >&2
      coterie status --data-dir "$DATA_DIR" >&2
      exit 1
    fi
    sleep 1
  done
  echo "$NAME is ready"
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
    coterie members can-stop "$NAME" --wait "${WAIT}s"
    restart
    await_ready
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
    restart
    await_ready
    ;;
  coterie) coterie "${@:2}" ;;
  *)
    echo 'usage: bash host.sh coterie ARGS...' >&2
    exit 2
    ;;
esac
