# shellcheck shell=bash disable=SC2154
# The steps of scenario.sh for sealed nodes. Vault runs beside the control plane, and has it review the pods' tokens.

vault() { VAULT_ADDR=http://127.0.0.1:30200 VAULT_TOKEN=root "$VAULT_BIN" "$@"; }
in_pod() { in_namespace kubectl exec "strongroom-$1" -- strongroom "${@:2}"; }
pod_ids() { in_namespace kubectl get pods strongroom-{0,1,2} --output 'jsonpath={.items[*].metadata.uid}'; }
await_sealed() { eventually status_is '.protection == "kms-sealed" and (.nodes | length) == 3 and .survives.nodes == 1'; }

# Usage: fails_with TEXT COMMAND...
fails_with() {
    local output
    if output=$("${@:2}" 2>&1) || [[ $output != *"$1"* ]]; then
        echo "${*:2} must fail with '$1', but printed: $output" >&2
        return 1
    fi
}

# Each seal has one name for its key, policy, role and audience, and cannot use the other seal's key.
allow_seal() {
    printf 'path "%s" { capabilities = ["update"] }\n' transit/{encrypt,decrypt}/"$1" | vault policy write "$1" - >/dev/null
}

# Usage: seal_values SEAL [INACTIVE_SEAL]
seal_values() {
    jq --null-input --arg endpoint "https://$CONTROL_PLANE:30210" '$ARGS.positional
        | map({kind: "vault", key: "transit/\(.)", role: ., tokenAudience: ., $endpoint, caSecretName: "vault-ca"})
        | {hsm: {seal: .[0], inactiveSeal: (.[1] // {})}}' --args "$@"
}

start_vault() {
    cat >vault.hcl <<END
listener "tcp" {
  address = "$CONTROL_PLANE:30210"
  tls_cert_file = "$FOLDER/admin.crt"
  tls_key_file = "$FOLDER/admin.key"
}
END
    start vault server -dev -dev-root-token-id root -dev-listen-address 127.0.0.1:30200 -config vault.hcl
    eventually vault secrets enable transit
    kubectl create serviceaccount vault
    kubectl create clusterrolebinding vault --clusterrole system:auth-delegator --serviceaccount default:vault
    vault auth enable kubernetes
    vault write auth/kubernetes/config "kubernetes_host=https://$CONTROL_PLANE:6443" disable_local_ca_jwt=true \
        "kubernetes_ca_cert=@$FOLDER/ca.crt" "token_reviewer_jwt=$(kubectl create token vault --duration 4h)"
    for seal in first second; do
        vault write -force "transit/keys/$seal"
        vault write "auth/kubernetes/role/$seal" "audience=$seal" "token_policies=$seal" \
            bound_service_account_names=strongroom 'bound_service_account_namespaces=kms*'
        allow_seal "$seal"
    done
} >/dev/null

trust_vault() { kubectl --namespace "$1" create secret generic vault-ca --from-file "$FOLDER/ca.crt" >/dev/null; }

install_sealed() {
    kubectl create namespace "kms$((installs + 1))" >/dev/null
    trust_vault "kms$((installs + 1))"
    install --values <(seal_values first)
    await_sealed
}

# Usage: open_token FILE PIN_FILE. Prints the token's public key, as a node without a seal would read it.
open_token() {
    cat >copy.toml <<END
node = { name = "strongroom-0", data_dir = "$PWD/copy" }
api = { listen = "127.0.0.1:30443" }
peers = { listen = "127.0.0.1:30444" }
admin = { listen = "127.0.0.1:30445" }
hsm = { kind = "embedded", path = "$PWD/$1", pin_file = "$PWD/$2" }
END
    "$STRONGROOM_BIN" hsm enrolment-key --config copy.toml
}

only_vault_opens_a_copy() {
    local name value file
    cp -R volume1 copy
    vault write -field plaintext transit/decrypt/first "ciphertext=$(jq -r .ciphertext copy/sealed-token.sealed-pin)" \
        "associated_data=$(printf strongroom-node=strongroom-0 | base64)" | base64 -d >real-pin
    open_token copy/sealed-token real-pin >sealed-key.pem

    mkdir secrets
    in_namespace kubectl get secrets --output json |
        jq -r '.items[] | .metadata.name + "-" + (.data | to_entries[] | "\(.key) \(.value)")' |
        while read -r name value; do base64 -d <<<"$value" >"secrets/$name"; done
    test -s secrets/strongroom-bootstrap-secret
    for file in secrets/* copy/sealed-token.sealed-pin; do
        fails_with 'the PIN is wrong' open_token copy/sealed-token "$file"
    done

    for file in secrets/sh.helm.release.*; do base64 -d "$file" | gunzip >"$file.json"; done
    in_namespace kubectl logs strongroom-0 >secrets/log
    if grep -rlF -e "$(cat real-pin)" -e "$(base64 -w 0 real-pin)" copy secrets; then fail "these files have the PIN"; fi
}

# Afterwards no Secret admits a node either.
revoke_bootstrap_secret() {
    local fix
    fix=$({ inside 'strongroom doctor' || true; } | grep -o 'strongroom cluster revoke-join-token [[:alnum:]_-]*')
    inside "$fix" >/dev/null
    inside 'strongroom doctor' >doctor.txt || test -s doctor.txt
    if grep bootstrap_secret doctor.txt; then fail "the bootstrap secret still admits nodes"; fi
}

# A starting pod waits and passes its startup probe, the others serve, and none of them agrees to stop.
lose_the_seal() {
    vault policy delete first >/dev/null
    fails_with 'its seal fails' in_pod 1 drain --timeout 10s
    in_namespace kubectl delete pod strongroom-2 --grace-period 1 >/dev/null
    eventually fails_with awaiting_seal in_pod 2 health
    in_namespace kubectl wait pod/strongroom-2 --for 'jsonpath={.status.containerStatuses[0].started}=true' >/dev/null
    eventually decrypts
    allow_seal first
    await_sealed
    in_namespace kubectl wait pod/strongroom-2 --for 'jsonpath={.status.containerStatuses[0].restartCount}=0' >/dev/null
}

reseals_to() { [[ $(in_pod "$1" hsm reseal) == *"$2"* ]]; }

change_the_seal() {
    local pods
    fails_with 'must stay set' in_namespace helm upgrade strongroom "$CHART" --reset-values
    fails_with hsm.inactiveSeal upgrade_with --values <(seal_values second)
    upgrade_with --values <(seal_values first second)
    await_rollout
    pods=$(pod_ids)
    upgrade_with --values <(seal_values second first)
    # A changed pod makes the kubelet deliver the configuration now.
    in_namespace kubectl annotate pods --all seal=second >/dev/null
    for pod in 0 1 2; do eventually reseals_to "$pod" transit/second; done
    [ "$(pod_ids)" = "$pods" ] || fail "changing the seal restarted a pod"
    vault policy delete first >/dev/null
    in_namespace kubectl delete pods --all --grace-period 1 >/dev/null
    await_sealed
    helm_test
    decrypts
}

seal_the_release() {
    cp -R volume1 snapshot
    [ ! -e snapshot/pin ] || fail "the PIN is on the volume"
    generated_pin >old-pin
    trust_vault "kms$installs"
    upgrade_with --values <(seal_values first)
    await_rollout
    await_sealed
    eval "$(sed -n '/^strongroom cluster rotate-kek/,/^done/p' "$CHART/README.md" |
        sed "s/-n kms/&$installs/; s/^strongroom.*--wait/inside '&'/")"
    for file in volume{1,2,3}/{token,pin}; do
        [ ! -e "$file" ] || fail "$file is left"
    done
    helm_test
    decrypts
    only_vault_opens_a_copy
    fails_with 'the PIN is wrong' open_token copy/sealed-token old-pin
    open_token snapshot/token old-pin >old-key.pem
    if cmp --silent old-key.pem sealed-key.pem; then fail "the snapshot has the key that receives new KEKs"; fi
}
