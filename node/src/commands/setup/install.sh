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

# Prints the section of a configuration file with which the node becomes a member.
start_section() {
    awk '/^[ \t]*\[/ { inside = /^[ \t]*\[(bootstrap|join)\]/ } inside' "$1"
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
if $updates && { $is_new || [ ! -e $etc/node.toml ]; }; then
    fail "these files update a member, but this host has none in $data_dir: generate them with --join"
fi

id strongroom >/dev/null 2>&1 || useradd --system --home /var/lib/strongroom --shell /usr/sbin/nologin strongroom
printf '%s\n' "$inputs" | while IFS= read -r file; do
    [ -z "$file" ] || runuser -u strongroom -- test -r "$file" </dev/null ||
        fail "the configuration names $file, which the user strongroom must be able to read"
done
for directory in $directories; do
    [ -d "$directory" ] || install -d -o strongroom -g strongroom -m 0700 "$directory"
    runuser -u strongroom -- test -w "$directory" || fail "the user strongroom must own $directory"
done
install -d -o root -g strongroom -m 0750 $etc
for file in $secrets join-token; do
    [ ! -e "$folder/$file" ] || install -o root -g strongroom -m 0640 "$folder/$file" $etc/
done
install -o root -g strongroom -m 0640 "$folder/node.toml" $etc/node.toml.new
if $updates; then
    start_section $etc/node.toml >>$etc/node.toml.new
fi
if ! $is_new && [ -e $etc/node.toml ] && ! cmp -s $etc/node.toml $etc/node.toml.new; then
    cp -p $etc/node.toml $etc/node.toml.previous
    before=$(start_section $etc/node.toml | head -n 1)
    after=$(start_section $etc/node.toml.new | head -n 1)
    [ "$before" = "$after" ] || echo "$name: $after replaces ${before:-no section} in node.toml"
    echo "$name: the earlier configuration is in $etc/node.toml.previous"
fi
sync $etc/node.toml.new
mv $etc/node.toml.new $etc/node.toml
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
if $probes && $is_new && [ ! -e "$data_dir/admin.sock" ]; then
    runuser -u strongroom -- strongroom hsm probe --config $etc/node.toml
fi
if $restores && $is_new; then
    install -m 0755 "$folder/restore.sh" $etc/
    echo "$name: installed; $etc/restore.sh restores the backup and starts the node"
    exit 0
fi
if $updates; then
    output=$(mktemp)
    trap 'rm -f "$output"' EXIT
    runuser -u strongroom -- strongroom drain --config $etc/node.toml 2>&1 | tee "$output" >&2
    grep -q 'can be stopped' "$output" && ! grep -qE 'may not start again|did not respond within' "$output" ||
        fail "the node was not restarted: correct its files, and run this script again"
    systemctl restart strongroom
else
    systemctl enable --now strongroom
    $is_new || echo "$name: drain and restart the node to apply a changed configuration"
fi
# A new node cannot serve before the others are installed, so it only has to respond.
for _ in $(seq 120); do
    phase=$(runuser -u strongroom -- strongroom health --config $etc/node.toml 2>/dev/null) && exit 0
    case $phase in
    '' | awaiting_pin* | awaiting_seal*) ;;
    *) $updates || exit 0 ;;
    esac
    sleep 1
done
fail "the node does not serve${phase:+ ($phase)}: see \`journalctl -u strongroom\`"
