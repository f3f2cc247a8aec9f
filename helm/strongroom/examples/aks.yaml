# Three sealed nodes on AKS. Run aks.sh, replace the names below with yours, and install:
#   strongroom operator grant --operator-key operator.pem --out admission
#   kubectl -n kms create secret generic kms-admission --from-file=admission
#   helm install strongroom ./helm/strongroom -n kms --values aks.yaml
# Then follow the notes, and create a recovery kit. docs/operating/deploy-kubernetes.md does all of this from these values.
image:
  repository: myregistry.azurecr.io/strongroom

hsm:
  seal:
    kind: azure
    # Without a version, so that the nodes follow the key's rotation.
    key: https://my-vault.vault.azure.net/keys/strongroom
    # aks.sh prints these two IDs.
    tenant: 00000000-0000-0000-0000-000000000000
    role: 11111111-1111-1111-1111-111111111111

bootstrap:
  secretName: kms-admission
  signed: true

persistence:
  storageClassName: managed-csi-premium

networkPolicy:
  callers:
    - namespaceSelector: {matchLabels: {strongroom: caller}}

backup:
  interval: 6h
  # Replace this with the public key from `strongroom backup keygen`.
  recipients: [age1replacethiswithyourpublickey000000000000000000000000000000]
  keep: 28
  # The share is in the cluster's region. To survive its loss, add `copy` (README.md, "Copy backups to another site").
  volume: {persistentVolumeClaim: {claimName: kms-backups}}
