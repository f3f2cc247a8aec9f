#!/bin/bash
# Usage: host.sh NUMBER. One host, in the network namespace that control-plane.sh made for it.
. "$SCRIPTS/common.sh"
host=$1
hierarchies=$(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET,FSTYPE,FS-OPTIONS)

delegate_controllers() {
    sed -E 's/\w+/+&/g' "$1/cgroup.controllers" >"$1/cgroup.subtree_control"
}

# Each kubelet takes itself for the owner of the cgroup tree, so each gets a subtree as its root. The process joins the
# subtree after the fork: in version 2, a parent that stayed there would keep it from delegating controllers.
[ $$ = 1 ] || exec unshare --mount --uts --ipc --pid --fork --mount-proc "$0" "$host"
if [ "${2-}" != joined ]; then
    while read -r root type _; do
        group=$root/$CGROUP/host$host
        mkdir -p "$group"
        if [ "$type" = cgroup2 ]; then
            # The kubelet needs `cpu` and `cpuset`, which systemd enables only on demand. Docker enables them too.
            [ "$root" != /sys/fs/cgroup ] || delegate_controllers "$root"
            delegate_controllers "$root/$CGROUP"
        elif [ -e "$root/cpuset.cpus" ]; then
            for file in cpuset.cpus cpuset.mems; do
                tee "$root/$CGROUP/$file" "$group/$file" <"$root/$file" >/dev/null
            done
        fi
        # By default all hosts together would get the CPU time of a single process.
        [ ! -e "$root/cpu.shares" ] || echo $((1024 * ${#HOSTS[@]})) >"$root/$CGROUP/cpu.shares"
        [ ! -e "$root/$CGROUP/cpu.weight" ] || echo $((100 * ${#HOSTS[@]})) >"$root/$CGROUP/cpu.weight"
        echo $$ >"$group/cgroup.procs"
    done <<<"$hierarchies"
    exec unshare --cgroup "$0" "$host" joined
fi
while read -r root type options; do
    umount "$root"
    mount -t "$type" -o "$options" cgroup "$root"
    if [ "$type" = cgroup2 ]; then
        # In version 2, a cgroup that delegates controllers must have no process of its own.
        mkdir "$root/init"
        echo $$ >"$root/init/cgroup.procs"
        delegate_controllers "$root"
    fi
done <<<"$hierarchies"

mkdir -p "$FOLDER/host$host"/{lib,log,cni,manifests,sysctl}
cd "$FOLDER/host$host"
mount --bind lib /var/lib
mount --bind log /var/log
mount -t tmpfs tmpfs /run
# The kubelet writes these settings, which no namespace separates from the machine's.
for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops} kernel/keys/root_max{keys,bytes}; do
    cat "/proc/sys/$setting" >"sysctl/${setting##*/}"
    mount --bind "sysctl/${setting##*/}" "/proc/sys/$setting"
done
mount --make-rshared /

hostname "host$host"
ip link set lo up
ip address add "10.200.0.$host/24" dev eth0
ip link set eth0 up
route_to_pods "$host"
echo 1 >/proc/sys/net/ipv4/ip_forward

cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.201.$host.0/24", "routes": [{"dst": "10.200.0.0/14"}]}}
]}
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$PAUSE_IMAGE"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$(dirname "$(command -v host-local)")", conf_dir = "$PWD/cni"}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $FOLDER/ca.crt}}
cgroupDriver: cgroupfs
clusterDNS: [$CONTROL_PLANE]
clusterDomain: cluster.local
evictionHard: {memory.available: 1Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
oomScoreAdj: 0
resolvConf: ""
staticPodPath: $PWD/manifests
volumePluginDir: $PWD/plugins
END

start containerd --config containerd.toml
eventually ctr version
for image in "$FOLDER"/images/*.tar; do
    ctr --namespace k8s.io images import "$image"
done
start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.200.0.$host" \
    --node-labels "topology.kubernetes.io/zone=zone$host"
eventually kubectl get node "host$host"
start kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --cluster-cidr 10.201.0.0/16 \
    --conntrack-max-per-core 0 --oom-score-adj 0
wait
