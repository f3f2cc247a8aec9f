#!/bin/bash
# The first process in the namespaces of with-cluster.sh: starts the control plane and the hosts, then runs the command.
. "$SCRIPTS/common.sh"
[ $$ = 1 ] || fail "run this through with-cluster.sh"
cd "$FOLDER"
export HOME=$FOLDER KUBECONFIG=$FOLDER/kubeconfig

ip link set lo up
ip link add hosts address 02:00:00:00:00:fe type bridge
ip address add "$CONTROL_PLANE/24" dev hosts
ip link set hosts up
route_to_pods
ip route add "$SERVICES" via 10.200.0.1

# All components share one certificate. The chart's pods get no credentials from it.
certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -out "$1.crt" "${@:2}" 2>>openssl.log
}
certificate ca -subj /CN=ca
certificate admin -subj /O=system:masters/CN=admin -CA ca.crt -CAkey ca.key \
    -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:$CONTROL_PLANE,DNS:kubernetes.default.svc"
cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$CONTROL_PLANE:6443", certificate-authority: $FOLDER/ca.crt}}]
users: [{name: admin, user: {client-certificate: $FOLDER/admin.crt, client-key: $FOLDER/admin.key}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
END
cat >admission.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: {enforce: restricted}
END
# The cache is kubeadm's default. It delays the name of a new pod, which the chart must tolerate.
cat >Corefile <<END
.:53 {
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG test
        ttl 30
    }
    cache 30
}
END

mkdir etcd
mount -t tmpfs -o mode=700 tmpfs etcd
start etcd --data-dir etcd
# The feature gate copies the zone of a host to its pods, as Kubernetes does by default from 1.35 on.
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --service-cluster-ip-range "$SERVICES" \
    --bind-address "$CONTROL_PLANE" --advertise-address "$CONTROL_PLANE" \
    --authorization-mode RBAC --admission-control-config-file admission.yaml \
    --feature-gates PodTopologyLabelsAdmission=true \
    --client-ca-file ca.crt --tls-cert-file admin.crt --tls-private-key-file admin.key \
    --service-account-issuer https://kubernetes.default.svc.cluster.local \
    --service-account-key-file admin.crt --service-account-signing-key-file admin.key \
    --kubelet-client-certificate admin.crt --kubelet-client-key admin.key --kubelet-preferred-address-types InternalIP
"$SCRIPTS/images.sh"
eventually kubectl get --raw /readyz
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
    --service-account-private-key-file admin.key --root-ca-file ca.crt --flex-volume-plugin-dir "$FOLDER/plugins"
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start coredns -conf Corefile

mount -t tmpfs tmpfs /run
for host in "${HOSTS[@]}"; do
    ip netns add "host$host"
    ip link add "host$host" master hosts up type veth peer name eth0 netns "host$host"
    nsenter --net="/run/netns/host$host" "$SCRIPTS/host.sh" "$host" >"host$host.log" 2>&1 &
done
eventually kubectl get serviceaccount default
eventually kubectl wait --for condition=Ready "${HOSTS[@]/#/node/host}"
echo "Kubernetes started in $SECONDS s"

KUBERNETES_FOLDER=$FOLDER "$@"
