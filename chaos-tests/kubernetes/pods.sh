#!/bin/bash
# Usage: pods.sh. Runs the pods that the manual shows, and its commands for them. Run it through with-cluster.sh.
. "$SCRIPTS/common.sh"
. "$SCRIPTS/sealed.sh"
PATH=$FOLDER/images:$PATH
unset "${!STRONGROOM_ADDR@}" "${!STRONGROOM_TOKEN@}" "${!STRONGROOM_CACERT@}"

ROOT=$SCRIPTS/../..
README=$CHART/README.md
ACCESS=$ROOT/docs/using/access.md
SECRETS=$ROOT/docs/using/kubernetes-secrets.md
SOFTHSM=/usr/lib/softhsm/libsofthsm2.so

show_pods() {
    kubectl get pods --all-namespaces --output wide
    kubectl events --all-namespaces --types Warning | tail -n 20
    tail -n 20 "$FOLDER"/host[123]/log/pods/*/*/*.log
}
trap '[ $? = 0 ] || show_pods >&2' EXIT

# Usage: block PAGE TEXT. Prints the first code block that contains the text.
block() {
    awk -v text="$2" '
        /^```/ { if (inside && index(code, text)) { printf "%s", code; exit } inside = !inside; code = ""; next }
        { code = code $0 "\n" }' "$1" | grep . || fail "$1 has no code block with '$2'"
}

# Usage: type_in PAGE TEXT. Runs that block in this shell.
type_in() {
    block "$@" >commands.sh
    # shellcheck source=/dev/null
    . ./commands.sh </dev/null
}

# Usage: on_host NUMBER COMMAND... Runs the command in the current folder, with that host's mounts and network.
on_host() { nsenter --target "$(pgrep --full "^kubelet .*--node-ip 10.200.0.$1 ")" --mount --net --pid --wdns="$PWD" "${@:2}"; }
in_node() { kubectl -n kms exec -i strongroom-0 --container strongroom -- "$@"; }
status_is() { strongroom --output json cluster status | jq --exit-status "$1" >/dev/null; }

# SoftHSM stands in for the vendor's library, and a shell that writes a file for its daemon.
load_images() {
    mkdir workstation
    cd workstation
    ln -s "$CHART/.." helm
    install -D $SOFTHSM softhsm$SOFTHSM
    install -D $SOFTHSM "softhsm$(realpath $SOFTHSM)"
    install -D "$ROOT/docker/softhsm2.conf" softhsm/etc/softhsm/softhsm2.conf
    install -D $SOFTHSM client/usr/lib/hsm/libpkcs11.so
    local image archive host daemon='trap exit TERM; echo running >/run/hsm/daemon; sleep infinity & wait'
    image=$(block "$README" '--target softhsm' | grep -o 'strongroom:[^ ]*')
    IMAGE_FILES=softhsm "$SCRIPTS/image.sh" softhsm.tar "$image" '["strongroom"]' strongroom softhsm2-util sh cat grep mkdir
    IMAGE_FILES=client "$SCRIPTS/image.sh" client.tar registry.example/hsm-client:3 '["cp"]' cp
    "$SCRIPTS/image.sh" daemon.tar registry.example/hsm-daemon:3 "[\"sh\", \"-ec\", \"$daemon\"]" sh sleep
    for archive in *.tar; do
        for host in 1 2 3; do on_host $host ctr --namespace k8s.io images import "$archive"; done
    done
    "$SCRIPTS/image.sh" checkout.tar registry.example/checkout:1 '["sleep", "infinity"]' strongroom sh sleep
    on_host 1 ctr --namespace k8s.io images import checkout.tar
} >/dev/null

# One release has all the examples. Helm would replace their lists, so jq joins them, after kubectl has parsed the YAML.
install_with_softhsm() {
    local text
    for text in softhsm2-util '# Copy the library' 'as a sidecar' signingTokens:; do
        { block "$README" "$text" && printf 'apiVersion: v1\nkind: Values\n'; } |
            kubectl patch --local --filename - --type merge --patch '{}' --output json
    done | jq --slurp 'reduce (.[] | del(.apiVersion, .kind) | to_entries[]) as $entry ({}; .[$entry.key] += $entry.value)' >values.json
    "$SCRIPTS/volumes.sh" kms strongroom 1 2 3
    helm install strongroom "$CHART" -n kms --create-namespace --values values.json --set replicas=1
    kubectl -n kms create secret generic strongroom-pin --from-literal pin=node-pin
    kubectl -n kms rollout status statefulset/strongroom --timeout 2m
    in_node strongroom init --operator-key - --shell </dev/null >strongroom.env
    # shellcheck source=/dev/null
    . ./strongroom.env
    echo "$STRONGROOM_OPERATOR_KEY" >operator.pem
    unset STRONGROOM_OPERATOR_KEY
    [ "$(in_node cat /run/hsm/daemon </dev/null)" = running ] || fail "the node does not share a volume with the sidecar"
} >/dev/null

create_signing_token() {
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out release.pem
    in_node softhsm2-util --init-token --free --label release --pin release-pin --so-pin release-pin </dev/null
    in_node sh -c 'cat >/tmp/release.pem &&
        softhsm2-util --import /tmp/release.pem --token release --pin release-pin --label windows-2027 --id 01' <release.pem
    kubectl -n kms create secret generic release-pin --from-literal pin=release-pin
} >/dev/null

# This restarts the pod, so its init container must keep the existing token. The new pods have only the new secret.
replace_bootstrap_secret() {
    type_in "$README" --renew-grant
    helm upgrade strongroom "$CHART" -n kms --reuse-values --set replicas=3
    # Only the first pod has the signing token. The mount is private to the cluster's namespace.
    kubectl -n kms get pod strongroom-0 --output 'jsonpath={.status.podIP} strongroom.kms.svc{"\n"}' | cat - /etc/hosts >hosts
    mount --bind hosts /etc/hosts
    export STRONGROOM_ADDR=strongroom.kms.svc:8443
    eventually status_is '[.nodes[].phase] == [range(3) | "serving"]'
    kubectl -n kms logs strongroom-0 --container strongroom >node.log
    grep -q '"slot":"pkcs11"' node.log || fail "the node does not use PKCS#11"
} >/dev/null

recover_access() {
    type_in "$README" recover-access >recovered.txt
    strongroom token revoke --self
    STRONGROOM_TOKEN=$(grep -o 'sr\.[[:alnum:]._-]*' recovered.txt)
    export STRONGROOM_TOKEN
    strongroom key create demo
    [ "$(echo kept | strongroom encrypt --key demo | strongroom decrypt)" = kept ] || fail "the node does not encrypt"
} >/dev/null

sign_with_linked_key() {
    strongroom key link authenticode --token release --object windows-2027
    strongroom sign --key authenticode values.json --out values.sig
    openssl dgst -sha256 -prverify release.pem -signature values.sig values.json
} >/dev/null

# Runs the commands on stdin in the application's pod, which has no other credential than its projected token.
in_checkout() {
    { echo "export STRONGROOM_ADDR=$STRONGROOM_ADDR STRONGROOM_CACERT='$STRONGROOM_CACERT'" && cat; } |
        kubectl -n shop exec -i checkout -- sh -e
}

log_in_with_service_account() {
    strongroom namespace create shop
    strongroom key create carts --namespace shop
    kubectl create namespace shop
    kubectl label namespace shop pod-security.kubernetes.io/enforce=baseline
    kubectl -n shop create serviceaccount checkout
    kubectl cordon host{2..5}
    block "$ACCESS" 'kind: Pod' | kubectl create --filename -
    type_in "$ACCESS" 'issuer put k8s'
    kubectl -n shop wait --for condition=Ready pod/checkout --timeout 1m
    block "$ACCESS" 'login --kubernetes' | sed '$d' | in_checkout
    block "$ACCESS" 'login --kubernetes' | tail -n 1 | fails_with forbidden in_checkout
    [ "$(in_checkout <<<'strongroom decrypt cart.sealed --namespace shop')" = pears ] || fail "the pod cannot decrypt"
} >/dev/null

# An overlay keeps the host's files out of this machine's /etc. As with kubeadm, kube-system admits every pod.
run_static_pod() {
    mkdir etc etc.work
    cp hosts etc
    on_host 1 mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc,workdir=$PWD/etc.work" overlay /etc
    kubectl label namespace kube-system pod-security.kubernetes.io/enforce=privileged
    (type_in "$SECRETS" 'token create k8s-kms')
    block "$SECRETS" 'install -d' | on_host 1 sh -e
    sed "s/kms-1.example.*/$STRONGROOM_ADDR/" "$ROOT/packaging/kubernetes/strongroom-k8s-kms.yaml" >provider.yaml
    mv provider.yaml "$FOLDER/host1/manifests"
    eventually kubectl -n kube-system wait --for condition=Ready pod/strongroom-k8s-kms-host1
    [ "$(block "$SECRETS" /healthz | on_host 1 sh -e)" = ok ] || fail "the provider is not healthy"
    on_host 1 test -S /run/strongroom-k8s-kms/kms.sock || fail "the host has no socket"
} >/dev/null

run_steps load_images install_with_softhsm create_signing_token replace_bootstrap_secret recover_access \
    sign_with_linked_key log_in_with_service_account run_static_pod
