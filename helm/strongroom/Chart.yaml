apiVersion: v2
name: strongroom
description: A key management service that runs as a Raft cluster with an HSM slot per node
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.29.0-0"
