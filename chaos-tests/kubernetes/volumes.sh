#!/bin/bash
# Usage: volumes.sh NAMESPACE STATEFULSET [HOST...]
# Creates the volumes for the claim template `data`, in the current folder.
# They are local volumes, because `hostPath` ignores `fsGroup`. The pods get the hosts in order, by default all.
. "$SCRIPTS/common.sh"

(($# == 2)) || HOSTS=("${@:3}")
ordinal=-1
for host in "${HOSTS[@]}"; do
    ordinal=$((ordinal + 1))
    mkdir "volume$host"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1-$host}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 10Gi}
  claimRef: {namespace: $1, name: data-$2-$ordinal}
  local: {path: $PWD/volume$host}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [host$host]}]}]
END
done | kubectl create --filename - >/dev/null
