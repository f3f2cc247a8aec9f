# A static pod for each control plane host. Set STRONGROOM_ADDR and the image, and copy this file to
# /etc/kubernetes/manifests. See docs/using/kubernetes-secrets.md.
apiVersion: v1
kind: Pod
metadata:
  name: strongroom-k8s-kms
  namespace: kube-system
spec:
  # The pod network and the cluster's DNS need the API server, which needs this pod.
  hostNetwork: true
  priorityClassName: system-node-critical
  automountServiceAccountToken: false
  enableServiceLinks: false
  containers:
    - name: provider
      # No image is published. Build this one, and load it on the host or push it to your registry.
      image: strongroom:0.6.0
      args:
        - k8s-kms
        - --socket=/run/strongroom-k8s-kms/kms.sock
        - --key=kubernetes
        - --cacert=/etc/strongroom-k8s-kms/ca.pem
        - --token-file=/etc/strongroom-k8s-kms/token
        - --listen=127.0.0.1:8440
      env:
        - name: STRONGROOM_ADDR
          value: kms-1.example:8443,kms-2.example:8443,kms-3.example:8443
      # A restart does not help while Strongroom is unreachable, so liveness ignores it.
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 8440, path: /livez}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 8440, path: /healthz}
        periodSeconds: 30
        timeoutSeconds: 5
      resources:
        requests: {cpu: 10m, memory: 64Mi}
      securityContext:
        # Root owns the host's directories. The provider needs no privileges.
        runAsUser: 0
        runAsGroup: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
      volumeMounts:
        - {name: socket, mountPath: /run/strongroom-k8s-kms}
        # Mount the directory, because a mounted file would not change when the token is replaced.
        - {name: credentials, mountPath: /etc/strongroom-k8s-kms, readOnly: true}
  volumes:
    - name: socket
      hostPath: {path: /run/strongroom-k8s-kms, type: DirectoryOrCreate}
    - name: credentials
      hostPath: {path: /etc/strongroom-k8s-kms, type: Directory}
