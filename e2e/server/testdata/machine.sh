# shellcheck shell=bash
# Turns new mount, network and process namespaces into a machine on which Fairlead is not installed
# yet, and plays the part of systemd.
set -euo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
[[ $$ == 1 ]] # anywhere else, these mounts would hide a real machine's directories

unit=$(<../../cmd/fairlead/internal/deploy/systemd/fairlead-server.service)
postinst=$(<../../.tools/release/debian/postinst)
exec 3<"$BINARY"

for directory in /mnt /run /var/lib /var/log; do
  mount -t tmpfs -o mode=755 tmpfs "$directory"
done
cp -a /etc /mnt/etc
mount --bind /mnt/etc /etc
rm -rf /etc/fairlead
sed -i '/^fairlead:/d' /etc/{passwd,group,shadow,gshadow}
ip link set lo up

mkdir /mnt/bin /mnt/backups
cat <&3 >/mnt/bin/fairlead
chmod 755 /mnt/bin /mnt/bin/fairlead
cd /mnt
export PATH=/mnt/bin:$PATH FAIRLEAD_ADDR=https://localhost:7700 FAIRLEAD_TOKEN_FILE=/mnt/admin.key
export FAIRLEAD_CA_FILE=/var/lib/fairlead/server/tls/ca.crt

postinst() { sh -c "$postinst" postinst configure; }

# This is all that the package of 0.17.0 did.
add_user() { useradd --system --user-group fairlead; }

setting() { sed -n "s/^$1=//p" <<<"${unit//$'\\\n'/}"; }

as_user() { runuser -u "$(setting User)" -- env -u FAIRLEAD_TOKEN_FILE PATH="$PATH" "$@"; }

sudo() { runuser "$1" -- env -u FAIRLEAD_TOKEN_FILE PATH="$PATH" "${@:2}"; }

await() {
  local said deadline=$((SECONDS + 120))
  while ((SECONDS < deadline)); do
    said=$("$@" 2>&1) && return
    sleep 0.1
  done
  echo "$said" >&2
  return 1
}

# systemd creates missing parents for root, and gives the user only the innermost directory.
start_unit() {
  local state command user
  state=/var/lib/$(setting StateDirectory) user=$(setting User)
  mkdir -p "$state"
  chown "$user:" "$state"
  chmod "$(setting StateDirectoryMode)" "$state"

  read -ra command <<<"$(setting ExecStart)"
  setpriv --reuid "$user" --regid "$user" --clear-groups \
    env -u FAIRLEAD_TOKEN_FILE fairlead "${command[@]:1}" &
  server=$!
  await test -s "$state/admin.key"
  cp "$state/admin.key" "$FAIRLEAD_TOKEN_FILE"
  await fairlead tenant list
}

stop_server() {
  kill "$server"
  wait "$server"
}

back_up() {
  fairlead backup create --target /mnt/backups
  chown -R fairlead: /mnt/backups
}
