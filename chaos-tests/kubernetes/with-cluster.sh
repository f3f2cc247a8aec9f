#!/bin/bash
# Usage: with-cluster.sh FOLDER COMMAND...
#
# Runs COMMAND against a new Kubernetes cluster of five hosts. The cluster lives in its own network, mount and PID
# namespaces, has no route to the outside, and ends with COMMAND. Its files and logs go into the empty FOLDER.
#
# It needs root and these variables, which `cargo xtask test --full` sets:
#   STRONGROOM_BIN    the program to put into the chart's image
#   KUBERNETES_PATH   the folders with Kubernetes, Helm, etcd, CoreDNS, curl, containerd, runc and the CNI plugins
# If RELEASE_IMAGE names the archive from `cargo xtask dist`, the chart runs that image instead.
# If EXTRA_IMAGE names an image archive, every host loads it too. COMMAND finds FOLDER in KUBERNETES_FOLDER.
set -euo pipefail

SCRIPTS=$(dirname "$(realpath "$0")")
FOLDER=$(realpath "$1")
shift
export SCRIPTS FOLDER PATH="$KUBERNETES_PATH:$PATH:/usr/sbin:/sbin" CGROUP="strongroom-test-$$"
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY "${!HELM_@}"

# Unlike namespaces, cgroups outlive their last process.
clean_up() {
    jobs -p | xargs --no-run-if-empty kill -KILL
    wait
    for group in /sys/fs/cgroup/{,*/}"$CGROUP"; do
        for _ in {1..20}; do
            [ -d "$group" ] || break
            find "$group" -depth -type d -delete 2>/dev/null || sleep 0.5
        done
    done
}
trap clean_up EXIT

unshare --net --mount --pid --kill-child --mount-proc "$SCRIPTS/control-plane.sh" "$@" &
wait $!
