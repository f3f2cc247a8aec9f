# How the released Compose file was used, by its head and the manual. Ends with the cluster's id.
head -c 18 /dev/urandom | base64 > docker/pin
docker compose up --detach --no-build

inside() {
    docker compose exec -T "$@"
}
field() {
    python3 -c 'import json, sys; print(json.load(open(sys.argv[1]))[sys.argv[2]])' "$@"
}
for node in n1 n2 n3; do
    until inside $node strongroom health --config /etc/strongroom/node.toml | grep uninitialised > /dev/null; do
        sleep 0.2
    done
done

inside n1 strongroom init --config /etc/strongroom/node.toml --operator-key /tmp/operator.pem > founded.json
inside n1 cat /tmp/operator.pem > operator.pem
field founded.json ca > ca.pem
export STRONGROOM_ADDR=https://localhost:8443 STRONGROOM_CACERT=ca.pem
STRONGROOM_TOKEN=$(field founded.json token)
export STRONGROOM_TOKEN
export -p | grep STRONGROOM_ > env

strongroom cluster join-token --auto-approve --name-pattern 'n*' --uses 2 --ttl 1h \
    --operator-key operator.pem --output json > join.json
for node in n2 n3; do
    inside $node strongroom join --config /etc/strongroom/node.toml --token "$(field join.json token)" --peer n1:8444
done
strongroom key create old
echo 'attack at dusk' | strongroom encrypt --key old > dusk.sealed
docker compose down
field founded.json cluster_id
