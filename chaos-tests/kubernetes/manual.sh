#!/bin/bash
# Usage: manual.sh STEP... Runs the commands of docs/operating/deploy-kubernetes.md, with only the addresses replaced.
# Run it through with-cluster.sh.
. "$SCRIPTS/common.sh"
. "$SCRIPTS/sealed.sh"
PATH=$FOLDER/images:$PATH
unset "${!AWS_@}" "${!STRONGROOM_ADDR@}" "${!STRONGROOM_TOKEN@}" "${!STRONGROOM_CACERT@}"

MANUAL=$SCRIPTS/../../docs/operating/deploy-kubernetes.md
S3=http://$CONTROL_PLANE:30300
COMMANDS_MAX=10
# The load balancer of a pod on host N has the address 10.203.0.N.
declare -A SITE_HOSTS=([east]="1 2" [west]="3 4" [third]=5)

show_pods() {
    kubectl -n kms get pods --output wide
    kubectl -n kms events --types Warning | tail -n 20
    for pod in $(kubectl -n kms get pods --output name); do
        kubectl -n kms logs "$pod" --all-containers --prefix --tail 20 --ignore-errors
    done
}
# SeaweedFS creates these sockets outside its folder.
trap '[ $? = 0 ] || show_pods >&2; rm -f /tmp/seaweedfs-*-grpc-4030[0-3].sock' EXIT

# Usage: block HEADING LANGUAGE. Prints the first code block of that language below the heading.
block() {
    awk -v heading="$1" -v fence="\`\`\`$2" '
        inside && $0 == "```" { exit }
        inside
        /^#/ && substr($0, index($0, " ") + 1) == heading { found = 1 }
        found && $0 == fence { inside = 1 }' "$MANUAL" |
        sed "s|registry.example/kms/||; s|vault.example:8200|$CONTROL_PLANE:30210|; s|https://s3.example|$S3|
             s|east-0.example|10.203.0.1|; s|east-1.example|10.203.0.2|; s|third.example|10.203.0.5|
             s|west-0.example|10.203.0.3|; s|west-1.example|10.203.0.4|" | grep . ||
        fail "the manual has no $2 block below '$1'"
}

# Joins the lines of each command.
unfold() { sed -z 's/\\\n *//g; s/|\n */| /g'; }

# Both sides of a pipe count.
check_command_count() {
    local count
    count=$(unfold | tr '|' '\n' | wc -l)
    echo "the manual needs $count commands"
    ((count <= COMMANDS_MAX)) || fail "the manual needs more than $COMMANDS_MAX commands"
}

# Runs commands in this shell, and answers their questions with yes.
type_in() {
    local commands=${1//credential resume --all/credential resume --all --yes}
    eval "$commands" </dev/null
}

# The folder of the cluster that is running.
out=cluster
as_admin() { strongroom --token-file $out/secrets/admin.token "$@"; }
as_operator() { strongroom --token-file $out/secrets/operator.token "$@"; }

# The application that the manual's file gives the role `user`.
as_checkout() {
    kubectl -n shop create token checkout --audience strongroom |
        strongroom login --kubernetes --jwt-file - --print-token --output json | jq -r .token >checkout.token
    strongroom --token-file checkout.token --namespace shop "$@"
}

# Usage: encrypt_with CALLER KEY, and the same for `decrypts`.
encrypt_with() { echo "$2" | "$1" encrypt --key "$2" >"$2.sealed"; }
decrypts() { [ "$("$1" decrypt <"$2.sealed")" = "$2" ] || fail "the key $2 is lost"; }

status_is() { as_operator --output json cluster status | jq --exit-status "$1"; }
pod_ids() { kubectl -n kms get pods strongroom-{0,1,2} --output 'jsonpath={.items[*].metadata.uid}'; }
upgrade() { helm upgrade strongroom "$CHART" -n kms --reuse-values "$@"; }

start_bucket() {
    local user
    jq --null-input '{identities: ({administrator: ["Admin"], writer: ["List", "Write"], reader: ["List", "Read"]}
        | to_entries | map({name: .key, actions: .value, credentials: [{accessKey: .key, secretKey: "\(.key)-secret"}]}))}' >s3.json
    for user in writer reader; do
        printf '[default]\naws_access_key_id = %s\naws_secret_access_key = %s-secret\n' $user $user >$user-credentials
    done
    mkdir weed
    "$WEED_BIN" -logtostderr server -dir=weed -ip=$CONTROL_PLANE -master.telemetry=false -master.peers=none \
        -master.volumeSizeLimitMB=1024 -volume.max=100 -s3 -s3.config=s3.json -s3.port.iceberg=0 \
        -s3.localSocket=s3.sock -filer.localSocket=filer.sock \
        -s3.port=30300 -master.port=30301 -volume.port=30302 -filer.port=30303 >weed.log 2>&1 &
    # The server accepts one upload, and then stalls the next until 15 s after its start.
    for path in '' /first /second; do
        eventually curl --silent --show-error --fail --max-time 30 --aws-sigv4 aws:amz:eu-west-1:s3 \
            --user administrator:administrator-secret --request PUT --data "${path#/}" "$S3/kms-backups$path"
    done
}

# What the manual expects to exist. Only the nodes' service accounts may use the seal.
create_cloud_resources() {
    mkdir workstation
    cd workstation
    ln -s "$CHART/.." helm
    start_vault
    {
        vault write -force transit/keys/strongroom
        vault write auth/kubernetes/role/strongroom audience=vault token_policies=strongroom \
            bound_service_account_names=strongroom,east,west bound_service_account_namespaces=kms
        allow_seal strongroom
    } >/dev/null
    cp "$FOLDER/ca.crt" vault-ca.pem
    start_bucket
}

# Usage: create_volumes RELEASE HOST...
create_volumes() { (cd "$(mktemp -d "$FOLDER/volumes.XXXXXX")" && "$SCRIPTS/volumes.sh" kms "$@"); }

check_doctor() {
    as_operator doctor --output json >doctor.json || fail "doctor: $(cat doctor.json)"
    jq --exit-status 'all(.findings[]; .severity != "serious")' doctor.json >/dev/null
}

install() {
    block Install toml >deployment.toml
    create_volumes strongroom 1 2 3
    type_in "$(block Install sh)"
    port_forward=$!
}

configure() {
    block 'Configuration from files' toml >shop.toml
    type_in "$(block 'Configuration from files' sh)"
    { block Install sh && block 'Configuration from files' sh; } | check_command_count
    status_is '.protection == "kms-sealed" and .survives.nodes == 1' >/dev/null
    check_doctor
    kubectl create namespace shop
    kubectl -n shop create serviceaccount checkout
    encrypt_with as_checkout orders

    local token
    token=$(kubectl -n kms create token strongroom-apply --audience vault)
    fails_with 'not authorized' vault write auth/kubernetes/login role=strongroom "jwt=$token"
}

add_key() { printf '\n[[key]]\nnamespace = "shop"\nname = "%s"\nalgorithm = "aes-256-gcm"\n' "$1" >>shop.toml; }

change_a_file() {
    local pods
    pods=$(pod_ids)
    add_key carts
    type_in "$(block 'Change a file' sh)"
    encrypt_with as_checkout carts

    printf '[[key]]\nname = "wrong"\ncolour = "red"\n' >wrong.toml
    fails_with wrong.toml upgrade --set-file 'apply.files.wrong\.toml=wrong.toml'

    # A rendered Job, with the files in the user's own ConfigMap.
    add_key invoices
    kubectl -n kms create configmap files --from-file shop.toml
    helm template strongroom "$CHART" -n kms --values cluster/strongroom/values.yaml --show-only templates/apply.yaml \
        --set-file apply.caCertificate=cluster/ca.pem --set apply.configMapName=files,apply.prune=true |
        kubectl -n kms apply --filename - --output name | grep ^job >job.name
    kubectl -n kms wait --for condition=Complete "$(cat job.name)" --timeout 3m
    [ "$(pod_ids)" = "$pods" ] || fail "applying files restarted a node"
    encrypt_with as_checkout invoices
}

replace_a_volume() {
    local fix volume
    fix=$(jq -r '.findings[].fix | select(contains("revoke-join-token"))' doctor.json)
    eval "as_operator ${fix#strongroom }" >/dev/null
    volume=$(kubectl get persistentvolume kms-2 --output 'jsonpath={.spec.local.path}')
    # The forwarding ends with its pod, which may be the one that is deleted.
    kill "$port_forward"
    wait "$port_forward" || true
    kubectl cordon host2 >/dev/null
    kubectl -n kms delete pod strongroom-1 --grace-period 1 >/dev/null
    find "$volume" -mindepth 1 -delete
    kubectl uncordon host2 >/dev/null
    eventually fails_with uninitialised kubectl -n kms exec strongroom-1 -- strongroom health
    type_in "$(block Install sh | grep port-forward)"
    port_forward=$!
    eventually status_is .survives
    type_in "$(block "Replace a pod's volume" sh)"
    eventually status_is '.survives.nodes == 1 and (.nodes | length) == 3'
    decrypts as_checkout orders
}

# Only the seal's key, the bucket and the secrets that the manual lists are left.
lose_everything() {
    [ -z "${port_forward-}" ] || kill "$port_forward"
    kubectl -n kms delete statefulsets --all --cascade=orphan
    kubectl -n kms delete pods --all --grace-period 1
    kubectl delete namespace kms
    kubectl delete persistentvolumes --all
    kubectl delete clusterrolebindings --selector app.kubernetes.io/name=strongroom
    unset STRONGROOM_ADDR STRONGROOM_CACERT
    out=restored
    mkdir -p restored/secrets
    (cd cluster && cp --parents secrets/{backup.key,operators/{alice,bob}.pem,kit/*.share-[135]-of-5} ../restored)
    cp reader-credentials restored/secrets/aws-credentials
    rm -r cluster
} >/dev/null

await_waiting() {
    for pod; do eventually fails_with 'restore_only' kubectl -n kms exec "$pod" -- strongroom health; done
}

restore() {
    block Restore sh | check_command_count
    create_volumes strongroom 1 2 3
    type_in "$(block Restore sh | sed '/^tar /,$d')"
    await_waiting strongroom-{0,1,2}
    type_in "$(block Restore sh | sed -n '/^tar /,$p')"
    . restored/env
    status_is '.protection == "kms-sealed" and .survives.nodes == 1' >/dev/null
    decrypts as_checkout orders
    decrypts as_checkout invoices
    check_doctor
    kubectl -n kms wait pod/strongroom-0 --for 'jsonpath={.status.containerStatuses[0].restartCount}=0' >/dev/null
    kubectl -n kms exec strongroom-0 -- sh -c '[ "$(echo /tmp/*)" = "/tmp/*" ]' || fail "secrets are left in the pod"

    add_key refunds
    upgrade --set-file apply.caCertificate=restored/ca.pem --set-file 'apply.files.shop\.toml=shop.toml' >/dev/null
    encrypt_with as_checkout refunds
}

# Stands in for a cloud's controller. kube-proxy then routes the addresses.
assign_load_balancers() {
    local site host ordinal
    for site in east west third; do
        ordinal=0
        for host in ${SITE_HOSTS[$site]}; do
            eventually kubectl -n kms patch service "$site-$((ordinal++))-external" --subresource status \
                --patch "{\"status\": {\"loadBalancer\": {\"ingress\": [{\"ip\": \"10.203.0.$host\"}]}}}"
        done
    done
}

# All sites share one Kubernetes cluster and one namespace.
prepare_sites() {
    local site
    ip route replace 10.203.0.0/24 via 10.200.0.5
    for site in "${!SITE_HOSTS[@]}"; do
        kubectl config set-context "$site" --cluster test --user admin >/dev/null
        # shellcheck disable=SC2086 # The hosts are separate arguments.
        create_volumes "$site" ${SITE_HOSTS[$site]}
    done
    assign_load_balancers &
}

check_sites() {
    . $out/env
    eventually status_is '.survives.zones == 1 and [.nodes[].phase] == [range(5) | "serving"]
        and [.nodes[] | select(.arbiter).name] == ["third-0"]'
    check_doctor
}

install_sites() {
    { block Install toml | sed '/^\[\[release\]\]/,/^replicas/d' && block 'Several Kubernetes clusters' toml; } >deployment.toml
    prepare_sites
    type_in "$(block 'Several Kubernetes clusters' sh)"
    check_sites
    as_admin key create orders >/dev/null
    encrypt_with as_admin orders
}

# The installation in another folder, and with `restore` in place of `init`.
restore_sites() {
    local installation restoration
    installation=$(block 'Several Kubernetes clusters' sh | unfold | sed 's/\bcluster\b/restored/g; /setup generate/s/$/ --restore/')
    restoration=$(block Restore sh | unfold | sed -n 's/strongroom-0/east-0/; /^tar /p; /strongroom restore/s/|.*/|/p')
    prepare_sites
    type_in "$(sed '/strongroom init/,$d' <<<"$installation")"
    await_waiting east-{0,1}
    type_in "$restoration $(sed -n '/strongroom init/,$ { /strongroom init/s/.*|//; p }' <<<"$installation")"
    check_sites
    decrypts as_admin orders
}

run_steps create_cloud_resources "$@"
