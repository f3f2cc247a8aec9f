#!/bin/bash
# Usage: volumes.sh NAMESPACE STATEFULSET. Creates the volumes for the claim template `data`, in the current folder.
# They are local volumes, because `hostPath` ignores `fsGroup`. Pod N gets the volume on host N + 1.
. "$SCRIPTS/common.sh"

for host in "${HOSTS[@]}"; do
    mkdir "volume$host"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1-$host}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 10Gi}
  claimRef: {namespace: $1, name: data-$2-$((host - 1))}
  local: {path: $PWD/volume$host}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [host$host]}]}]
END
done | kubectl create --filename - >/dev/null
