#!/bin/sh
# Run by docker-compose.yml as root before the nodes start: creates the files on the host that automatic bootstrap
# needs. Existing files are kept.
set -eu
folder=$1
owner=$(stat --format=%u "$folder")

umask 077
for name in pin secret operators grant; do
    # A container engine creates a directory when asked to mount a file that does not exist.
    [ ! -d "$folder/$name" ] || rmdir "$folder/$name"
done
if [ ! -s "$folder/pin" ]; then
    head --bytes=30 /dev/urandom | base64 > "$folder/pin.new"
    mv "$folder/pin.new" "$folder/pin"
fi
if [ ! -s "$folder/grant" ]; then
    strongroom operator grant --operator-key "$folder/operator.pem" --out "$folder"
fi
chown "$owner" "$folder/operator.pem"
for name in pin secret operators grant; do
    # Only the owner and the nodes' group may read these files.
    chown "$owner:65532" "$folder/$name"
    chmod 0640 "$folder/$name"
done

# Create a SoftHSM token in each mounted node volume (docker-compose.softhsm.yml).
for volume in /nodes/*; do
    [ -d "$volume" ] || continue
    node=${volume##*/}
    mkdir -p "$volume/tokens"
    echo "directories.tokendir = $volume/tokens" > /tmp/softhsm2.conf
    export SOFTHSM2_CONF=/tmp/softhsm2.conf
    if ! softhsm2-util --show-slots | grep --quiet "Label: *$node *$"; then
        pin=$(cat "$folder/pin")
        softhsm2-util --init-token --free --label "$node" --pin "$pin" --so-pin "$pin"
    fi
    chown -R 65532:65532 "$volume"
done
