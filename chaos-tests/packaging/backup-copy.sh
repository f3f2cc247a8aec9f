#!/bin/bash
# Copies scheduled backups to SeaweedFS as the systemd unit and the chart do, loses the site, and restores each copy.
. "$(dirname "$0")/common.sh"
PAGE=docs/operating/recovery.md
PATH=$STRONGROOM_S3_PATH:$PATH
mount -t tmpfs tmpfs /var/backups
mkdir -p s3 /var/backups/strongroom /etc/strongroom

# The manual's settings, with the address of SeaweedFS.
block $PAGE 'Copy backups to another site' | sed 's,https://s3.example,http://127.0.0.1:8333,' >/etc/strongroom/backup-copy.env
set -a
. /etc/strongroom/backup-copy.env
set +a
cat >s3.json <<END
{"identities": [
  {"name": "admin", "actions": ["Admin"], "credentials": [{"accessKey": "admin", "secretKey": "admin"}]},
  {"name": "copy", "actions": ["Read", "Write", "List"],
   "credentials": [{"accessKey": "$RCLONE_S3_ACCESS_KEY_ID", "secretKey": "$RCLONE_S3_SECRET_ACCESS_KEY"}]}
]}
END
weed server -dir s3 -ip 127.0.0.1 -s3 -s3.config s3.json -master.telemetry=false -master.volumeSizeLimitMB 64 \
    -volume.max 20 >weed.log 2>&1 &
eventually rclone mkdir ":s3:${DESTINATION%%/*}" --s3-access-key-id admin --s3-secret-access-key admin

node_config() {
    cat <<END
node = {name = "$1", data_dir = "$PWD/$1/data"}
api = {listen = "127.0.0.1:8443", advertise = "127.0.0.1:8443"}
peers = {listen = "127.0.0.1:8444", advertise = "127.0.0.1:8444"}
admin = {listen = "127.0.0.1:8445"}
hsm = {kind = "embedded", path = "$PWD/$1/token", pin_file = "$PWD/pin"}
END
}
start_node() {
    strongroom server --config "$1.toml" >"$1.log" 2>&1 &
    node=$!
}
stop_node() {
    kill "$node"
    wait "$node"
}

openssl rand -hex 16 >pin
recipient=$(strongroom backup keygen --out backup.key | grep -o 'age1[0-9a-z]*')
mkdir old
node_config old >old.toml
echo "backup = {folder = '$SOURCE', interval = '2s', keep = 2, recipients = ['$recipient']}" >>old.toml
start_node old
eventually test -S old/data/admin.sock
strongroom init --config old.toml --operator-key operator.pem --shell >old.env
. ./old.env
strongroom recovery-kit create --threshold 2 --shares 2 --out kit --operator-key operator.pem
strongroom key create orders
echo 'order 17' | strongroom encrypt --key orders >order.sealed
has_the_key() {
    strongroom backup verify "$(find "$SOURCE" -maxdepth 1 -name '*.age' | sort | tail -1)" --identity backup.key -o json |
        jq -e '.keys == 1'
}
eventually has_the_key
stop_node
echo unfinished >"$SOURCE/.strongroom-1.tmp"

cat >values.yaml <<END
backup:
  interval: 1h
  recipients: [$recipient]
  volume: {persistentVolumeClaim: {claimName: backups}}
  copy: {destination: $DESTINATION-chart, secretName: s3}
END
"$STRONGROOM_PYTHON" -B "$ROOT/helm/render.py" --values values.yaml --offline >chart.json
mapfile -t job < <(jq -r '.[] | select(.kind == "CronJob") | .spec.jobTemplate.spec.template.spec.containers[0] | .command[], .args[]' chart.json)
unit=(sh -fc "$(unit_command strongroom-backup-copy.service)")
"${unit[@]}"
"${job[@]}"
both_fail_with() {
    ! "${unit[@]}" 2>unit.log || fail "the unit succeeded"
    ! "${job[@]}" 2>job.log || fail "the Job succeeded"
    for log in unit.log job.log; do grep -q "$1" $log || fail "$(cat $log)"; done
}
expected=$(cd "$SOURCE" && find . -type f ! -name '.*' -exec sha256sum {} + | sort)
echo "Damaging and then losing the site. The copies must fail, and change nothing."
truncate -s 1 "$SOURCE"/*.age
both_fail_with 'immutable file modified'
rm -r old "${SOURCE:?}"/*
both_fail_with 'has no full backup'

for copy in "$DESTINATION" "$DESTINATION-chart"; do
    rm -rf backups new
    sed "s,^DESTINATION=.*,DESTINATION=$copy," /etc/strongroom/backup-copy.env >backup-copy.env
    follow $PAGE 'Fetch the copy'
    [ "$(cd backups && find . -type f -exec sha256sum {} + | sort)" = "$expected" ] || fail "$copy differs: $(find backups)"
    mkdir new
    node_config new >new.toml
    shares=(kit/*)
    strongroom restore --config new.toml --from backups \
        --identity backup.key --kit-share "${shares[0]}" --kit-share "${shares[1]}" --operator-key operator.pem >founding.json
    start_node new
    STRONGROOM_TOKEN=$(jq -r .token founding.json)
    eventually strongroom decrypt order.sealed
    grep -qx 'order 17' eventually.log || fail "$copy: $(cat eventually.log)"
    stop_node
done
