#!/bin/bash
# Builds one cluster from four releases, as their notes say, and loses each main site in
# turn. Run it through with-cluster.sh. Each site has one name for its release, namespace, zone and working folder.
. "$SCRIPTS/common.sh"
PATH=$FOLDER/images:$PATH

declare -A SITE_HOSTS=([east]="1 2" [west]="3 4" [third]=5 [far]=5)
# The load balancer of a pod on host N has the address 10.203.0.N. The sites on host 5 use node ports.
PEERS='{10.203.0.1:8444,10.203.0.2:8444,10.203.0.3:8444,10.203.0.4:8444}'
EAST_API=10.203.0.1:8443,10.203.0.2:8443
WEST_API=10.203.0.3:8443,10.203.0.4:8443
FAR_API=10.200.0.5:30445

at() { "$2" --namespace "$1" "${@:3}"; }
await_rollout() { at "$1" kubectl rollout status "statefulset/$1" --timeout 5m >/dev/null; }
helm_test() { at "$1" helm test "$1" >/dev/null; }
status() { strongroom --output json cluster status | tee "$FOLDER/status.json" | jq --exit-status "$@"; }
await_all_sites() {
    eventually status '[.survives | .nodes, .zones] == [2, 1] and [.nodes[].phase] == [range(6) | "serving"]'
}

show_state() {
    kubectl get pods --all-namespaces --output wide
    for site in "${!SITE_HOSTS[@]}"; do
        at "$site" kubectl logs --selector "app.kubernetes.io/instance=$site" --prefix --tail 15 --ignore-errors
    done
    cat "$FOLDER/status.json"
}
trap '[ $? = 0 ] || show_state >&2' EXIT

# Usage: install SITE HELM_OPTION...
install() {
    local site=$1 hosts
    read -ra hosts <<<"${SITE_HOSTS[$site]}"
    mkdir "$site"
    (cd "$site" && "$SCRIPTS/volumes.sh" "$site" "$site" "${hosts[@]}")
    at "$site" helm install "$site" "$CHART" --create-namespace \
        --set "fullnameOverride=$site,zone=$site,replicas=${#hosts[@]},resources.requests.cpu=100m" "${@:2}" >/dev/null
}

# Stands in for a cloud's controller. kube-proxy then routes the addresses.
assign_load_balancers() {
    local ordinal=0 host
    for host in ${SITE_HOSTS[$1]}; do
        at "$1" kubectl patch service "$1-$((ordinal++))-external" --subresource status \
            --patch "{\"status\": {\"loadBalancer\": {\"ingress\": [{\"ip\": \"10.203.0.$host\"}]}}}" >/dev/null
    done
}

# Usage: run_notes SITE LAST_LINE_PATTERN
run_notes() {
    eval "$(at "$1" helm get notes "$1" | sed -n "1,/$2/ s/^  //p")" >/dev/null
}

admit() {
    run_notes "$1" 'Wait for the pods'
    # A changed pod makes the kubelet deliver the token now instead of at its next periodic sync.
    at "$1" kubectl annotate pods --all --overwrite "admitted=$SECONDS" >/dev/null
}

# Usage: set_links SITE up|down
set_links() {
    for host in ${SITE_HOSTS[$1]}; do ip link set "host$host" "$2"; done
}

lead_from() {
    local leads=". as \$cluster | any(.nodes[]; .id == \$cluster.leader and .zone == \"$1\")"
    status "$leads" || { strongroom cluster transfer-leader --to "$1-0" && status "$leads"; }
}

encrypt_with_new_key() {
    strongroom key create "$1" >/dev/null
    echo "$1" | strongroom encrypt --key "$1" >"$1.ciphertext"
}

decrypts() { [ "$(strongroom decrypt <"$1.ciphertext")" = "$1" ]; }

# Separate Kubernetes clusters cannot reach each other's pod and Service addresses.
block_internal_peer_addresses() {
    ip route add 10.203.0.0/24 via 10.200.0.5
    for host in "${HOSTS[@]}"; do
        nsenter --net="/run/netns/host$host" nft --file - <<END
table ip sites {
    chain before_nat {
        type filter hook prerouting priority raw
        ip saddr 10.201.$host.0/24 ip daddr { 10.201.0.0/16, $SERVICES } tcp dport 8444 drop
    }
}
END
    done
}

create_cluster() {
    install east --set 'external.hosts={10.203.0.1,10.203.0.2}'
    assign_load_balancers east
    run_notes east '^Encrypt from inside'
    export STRONGROOM_ADDR=$EAST_API
    helm_test east
    encrypt_with_new_key first
}

join_sites() {
    local node_port='external.type=NodePort,external.hosts={10.200.0.5},external.firstNodePort' site
    install west --set "join.peers=$PEERS,external.hosts={10.203.0.3,10.203.0.4}"
    assign_load_balancers west
    install third --set "join.peers=$PEERS,join.role=arbiter,$node_port=30443"
    install far --set "join.peers=$PEERS,join.role=standby,$node_port=30445"
    for site in west third far; do admit "$site"; done
    await_all_sites
    status '[.nodes[] | select(.arbiter).name] == ["third-0"] and [.nodes[] | select(.standby).name] == ["far-0"]'
    eventually status '[.nodes[].warnings[]? | select(test("certificate|advertise"))] == []'
    for site in west third far; do
        helm_test "$site"
        [ "$(at "$site" kubectl get secrets --field-selector "type=Opaque,metadata.name!=$site-generated-pin" \
            --output name)" = "secret/$site-join" ] || fail "$site has a Secret other than its join token and its PIN"
    done
    STRONGROOM_ADDR=$FAR_API decrypts first
}

switch_east_to_joining() {
    at east helm upgrade east "$CHART" --reuse-values --set "join.peers=$PEERS" >/dev/null
    await_rollout east
    await_all_sites
}

restart_arbiter_without_token() {
    at third kubectl delete secret third-join
    at third kubectl rollout restart statefulset/third
    await_rollout third
    await_all_sites
}

lose_east() {
    eventually lead_from east
    set_links east down
    STRONGROOM_ADDR=$WEST_API
    eventually decrypts first
    encrypt_with_new_key without-east
    eventually status '.survives.nodes == 0'
}

# The release still has its bootstrap Secret, so only `join` keeps its empty nodes from creating a second cluster.
rebuild_east() {
    local old_ids old_pods host
    old_ids=$(status '[.nodes[] | select(.zone == "east").id]')
    old_pods=$(at east kubectl get pods --output 'jsonpath={.items[*].status.podIP}')
    for host in ${SITE_HOSTS[east]}; do
        mv "east/volume$host" "east/lost$host"
        mkdir "east/volume$host"
        # The old servers run until their kubelet reconnects, and must not reach the cluster again.
        nsenter --net="/run/netns/host$host" nft "add rule ip sites before_nat ip saddr { ${old_pods// /,} } drop"
    done
    at east kubectl delete pods --all --grace-period 1 --wait=false
    set_links east up
    eventually test -e east/volume1/token -a -e east/volume2/token
    admit east
    eventually status "[.nodes[] | select(.zone == \"east\").id] - $old_ids | length == 2"
    await_all_sites
    helm_test east
}

revoke_bootstrap_secret() {
    local id
    id=$(strongroom cluster join-tokens | awk '/ 9999-/ { print $1 }')
    strongroom cluster revoke-join-token "$id"
    at east kubectl delete secret east-bootstrap
}

lose_west() {
    eventually lead_from west
    set_links west down
    STRONGROOM_ADDR=$EAST_API
    eventually decrypts first
    decrypts without-east
    encrypt_with_new_key without-west
    set_links west up
    await_all_sites
    STRONGROOM_ADDR=$WEST_API eventually decrypts without-west
}

run_steps block_internal_peer_addresses create_cluster join_sites switch_east_to_joining \
    restart_arbiter_without_token lose_east rebuild_east revoke_bootstrap_secret lose_west
