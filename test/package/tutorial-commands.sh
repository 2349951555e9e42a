# Stand-ins for the tutorial's commands that need real machines. tutorial-machine.ts lists them, and sets ROOT.
useradd() { :; }

scp() {
  local host=${*: -1}
  host=${host#root@}
  cp "${@:1:$#-1}" "$ROOT/../${host%:}/root"
}

setting() { sed -n "s/^$1=-\?//p" "$ROOT/etc/systemd/system/quorate.service"; }

# Runs ExecStart as User. The machine's /etc and /usr are read-only, as with ProtectSystem=full.
run_unit() {
  local state path
  state="$ROOT/var/lib/$(setting StateDirectory)"
  install -d -o "$(setting User)" -m "$(setting StateDirectoryMode)" "$state"
  for path in "$ROOT/etc" "$ROOT/usr"; do mount --bind -o ro "$path" "$path"; done
  cd /
  exec setpriv --reuid "$(setting User)" --regid "$(id -g "$(setting User)")" --clear-groups --no-new-privs \
    env -i $(setting ExecStart)
}
export -f setting run_unit

is_active() { [ -e "$ROOT/pid" ] && [ -e "/proc/$(<"$ROOT/pid")/exe" ]; }

systemctl() {
  case "$*" in
    'enable quorate') test -n "$(setting WantedBy)" ;;
    'start --no-block quorate')
      if is_active; then return; fi
      : >"$ROOT/journal"
      unshare --mount bash -ec run_unit >>"$ROOT/journal" 2>&1 &
      echo $! >"$ROOT/pid"
      ;;
    'start quorate')
      systemctl start --no-block quorate
      until grep -q 'ready to serve client requests' "$ROOT/journal"; do
        is_active || return
        sleep 0.1
      done
      ;;
    'stop quorate' | 'disable --now quorate')
      if is_active; then kill "$(<"$ROOT/pid")"; fi
      while is_active; do sleep 0.1; done
      rm -f "$ROOT/pid"
      ;;
    'restart quorate')
      systemctl stop quorate
      systemctl start quorate
      ;;
    *)
      echo "no stand-in for systemctl $*" >&2
      return 1
      ;;
  esac
}
