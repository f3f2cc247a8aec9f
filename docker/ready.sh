#!/bin/sh
# Run by docker-compose.yml: waits for the cluster, fetches the bootstrap token and prints connection instructions.
# Arguments: the output folder, its path on the host, and the Compose command to show in the instructions.
set -eu
folder=$1 here=$2 compose=$3
owner=$(stat --format=%u "$folder")

# keep MODE NAME: atomically writes standard input to a file in the output folder.
keep() {
    (umask 077 && cat > "$folder/$2.new")
    chown "$owner:65532" "$folder/$2.new"
    chmod "$1" "$folder/$2.new"
    mv "$folder/$2.new" "$folder/$2"
}

# calls ARGUMENT...: runs the CLI with the saved credentials, using the nodes' container names.
calls() {
    (. "$folder/env" && STRONGROOM_ADDR=https://n1:8443,https://n2:8443,https://n3:8443 strongroom "$@")
}

echo "Waiting for the nodes to bootstrap or resume the cluster"
until strongroom health > /tmp/said 2>&1; do
    sleep 0.5
done
# The env file is missing on the first start, and belongs to an earlier cluster if the volumes were recreated.
cluster=$(sed --quiet 's/.*"cluster_id": *"\([^"]*\)".*/\1/p' /var/lib/strongroom/node.json)
if ! grep --quiet --no-messages "^# Of the cluster $cluster" "$folder/env"; then
    if ! strongroom init --operator-key "$folder/operator.pem" --shell > /tmp/first; then
        echo "This cluster was founded by hand, or its bootstrap token was already used. Use your existing credentials."
        exit 0
    fi
    . /tmp/first
    printf '%s\n' "$STRONGROOM_TOKEN" | keep 0640 token
    printf '%s\n' "$STRONGROOM_CACERT" | keep 0640 ca.pem
    keep 0640 env <<END
# Of the cluster $cluster
export STRONGROOM_ADDR=https://localhost:8443,https://localhost:8453,https://localhost:8463
export STRONGROOM_TOKEN=$STRONGROOM_TOKEN
export STRONGROOM_CACERT='$STRONGROOM_CACERT'
END
fi

echo "Waiting until the cluster can survive the loss of a node"
until calls status --output json 2> /tmp/said | tr -d ' \n' | grep --quiet '"survives":{"nodes":1'; do
    sleep 0.5
done

cat <<END

Three nodes in three zones serve on https://localhost:8443, :8453 and :8463.

With the client container (nothing to install):

    $compose run --rm client key create demo
    echo 'attack at dawn' | $compose run --rm -T client encrypt --key demo > dawn.sealed
    $compose run --rm -T client decrypt < dawn.sealed

With the command line (cargo build --release; target/release/strongroom):

    . $here/env
    strongroom status

With any HTTPS client:

    curl --cacert $here/ca.pem -H "Authorization: Bearer \$(cat $here/token)" https://localhost:8443/v1/keys

This cluster has no backup: \`$compose down --volumes\` destroys its keys.
Keep $here/operator.pem in a safe place. You need it to approve new members and to run \`restore\` or \`recover\`.

END
