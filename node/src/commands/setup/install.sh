# Installs the files of this folder and starts the node. Run it as root. You can run it again.
# shellcheck shell=sh disable=SC2154 # The variables are written above this text.
set -eu
folder=$(cd "$(dirname "$0")" && pwd)
etc=/etc/strongroom
cd /

fail() {
    echo "$name: $*" >&2
    exit 1
}

[ "$(id -u)" = 0 ] || fail "you must run this script as root"
command -v strongroom >/dev/null || fail "install the strongroom package first"
if [ -e $etc/node.toml ] && ! grep -qxF "name = \"$name\"" $etc/node.toml; then
    fail "$etc/node.toml was not generated for this node: check the host, or move the file away"
fi
for file in $secrets; do
    [ -e "$folder/$file" ] || fail "$folder/$file is missing: copy the whole folder"
    if [ -e "$etc/$file" ] && ! cmp -s "$folder/$file" "$etc/$file"; then
        fail "$etc/$file has other contents, and may be the only copy of a secret: move it away first"
    fi
done
is_new=true
[ ! -e "$data_dir/node.json" ] || is_new=false
if $joins && $is_new && [ ! -e "$folder/join-token" ]; then
    fail "the folder has no join token: run \`strongroom setup admit\`, and copy the folder again"
fi

id strongroom >/dev/null 2>&1 || useradd --system --home /var/lib/strongroom --shell /usr/sbin/nologin strongroom
for directory in $directories; do
    [ -d "$directory" ] || install -d -o strongroom -g strongroom -m 0700 "$directory"
    runuser -u strongroom -- test -w "$directory" || fail "the user strongroom must own $directory"
done
install -d -o root -g strongroom -m 0750 $etc
for file in $secrets node.toml join-token; do
    [ ! -e "$folder/$file" ] || install -o root -g strongroom -m 0640 "$folder/$file" $etc/
done
if $creates_pin && [ ! -e $etc/pin ]; then
    pin=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
    echo "$pin" | install -o root -g strongroom -m 0640 /dev/stdin $etc/pin.new
    sync $etc/pin.new
    mv $etc/pin.new $etc/pin
fi
install -d -m 0755 /etc/systemd/system/strongroom.service.d
printf '[Service]\nReadWritePaths=%s\n' "$directories" >/etc/systemd/system/strongroom.service.d/setup.conf
sync $etc

# A running server has the HSM open.
if $has_hsm && $is_new && [ ! -e "$data_dir/admin.sock" ]; then
    runuser -u strongroom -- strongroom hsm probe --config $etc/node.toml
fi
if $restores && $is_new; then
    install -m 0755 "$folder/restore.sh" $etc/
    echo "$name: installed; $etc/restore.sh restores the backup and starts the node"
else
    systemctl enable --now strongroom
    $is_new || echo "$name: drain and restart the node to apply a changed configuration"
fi
