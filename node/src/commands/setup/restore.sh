# Restores the newest backup on this host, starts the node, and prints the new cluster's credentials. Run it as root.
# Standard input is a tar archive with backup.key, kit/, operators/ and, for a bucket, aws-credentials. Arguments go
# to `strongroom restore`. --from, --cluster and the AWS_ variables replace what the description says.
# shellcheck shell=sh disable=SC2154 # The variables are written above this text.
set -eu
config=/etc/strongroom/node.toml

# /run is in memory, so the secrets never reach this host's disks.
secrets=$(mktemp -d /run/strongroom-restore.XXXXXX)
trap 'cd / && rm -rf "$secrets"' EXIT
trap 'exit 1' HUP INT PIPE TERM
tar -x -f - -C "$secrets" --no-same-owner --no-overwrite-dir
chown -R strongroom "$secrets"
cd "$secrets"

for key in operators/*.pem; do
    [ ! -e "$key" ] || set -- "$@" --operator-key "$key"
done
for share in kit/*; do
    [ ! -e "$share" ] || set -- "$@" --kit-share "$share"
done
for argument; do
    case $argument in
    --from | --from=*) source= ;;
    --cluster | --cluster=*) cluster= ;;
    esac
done
[ -z "$source" ] || set -- "$@" --from "$source"
[ -z "$cluster" ] || set -- "$@" --cluster "$cluster"
[ ! -e aws-credentials ] || export AWS_SHARED_CREDENTIALS_FILE="$secrets/aws-credentials"
export AWS_REGION="${AWS_REGION-$region}" AWS_ENDPOINT_URL="${AWS_ENDPOINT_URL-$endpoint}"
export AWS_CA_BUNDLE="${AWS_CA_BUNDLE-$ca_file}"
runuser -u strongroom -- strongroom restore --config $config --identity backup.key --suspend-credentials "$@"

cd /
systemctl enable --now strongroom >&2
for _ in $(seq 120); do
    if runuser -u strongroom -- strongroom health --config $config >/dev/null 2>&1; then exit 0; fi
    sleep 1
done
echo "the backup is restored, but the node does not serve: see \`journalctl -u strongroom\`" >&2
exit 1
