# Three sealed nodes on GKE. Run gke.sh, replace the names below with yours, and install:
#   strongroom operator grant --operator-key operator.pem --out admission
#   kubectl -n kms create secret generic kms-admission --from-file=admission
#   helm install strongroom ./helm/strongroom -n kms --values gke.yaml
# Then follow the notes, and create a recovery kit. docs/operating/deploy-kubernetes.md does all of this from these values.
image:
  repository: europe-west1-docker.pkg.dev/my-project/kms/strongroom

hsm:
  seal:
    kind: gcp
    key: projects/my-project/locations/europe-west1/keyRings/strongroom/cryptoKeys/seal
    audience: identitynamespace:my-project.svc.id.goog:https://container.googleapis.com/v1/projects/my-project/locations/europe-west1/clusters/my-cluster

bootstrap:
  secretName: kms-admission
  signed: true

persistence:
  storageClassName: premium-rwo

networkPolicy:
  callers:
    - namespaceSelector: {matchLabels: {strongroom: caller}}

backup:
  interval: 6h
  # Replace this with the public key from `strongroom backup keygen`.
  recipients: [age1replacethiswithyourpublickey000000000000000000000000000000]
  s3:
    endpoint: https://storage.googleapis.com
    bucket: my-kms-backups
    prefix: production
    region: auto
    secretName: backup-s3
