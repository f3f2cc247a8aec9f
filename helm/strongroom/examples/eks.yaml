# Three sealed nodes on EKS. Run eks.sh, replace the names below with yours, and install:
#   strongroom operator grant --operator-key operator.pem --out admission
#   kubectl -n kms create secret generic kms-admission --from-file=admission
#   helm install strongroom ./helm/strongroom -n kms --values eks.yaml
# Then follow the notes, and create a recovery kit. docs/operating/deploy-kubernetes.md does all of this from these values.
image:
  repository: 111122223333.dkr.ecr.eu-west-1.amazonaws.com/strongroom

hsm:
  seal:
    kind: aws
    key: arn:aws:kms:eu-west-1:111122223333:alias/strongroom
    role: arn:aws:iam::111122223333:role/strongroom

bootstrap:
  secretName: kms-admission
  signed: true

persistence:
  storageClassName: strongroom

networkPolicy:
  callers:
    - namespaceSelector: {matchLabels: {strongroom: caller}}

backup:
  interval: 6h
  # Replace this with the public key from `strongroom backup keygen`.
  recipients: [age1replacethiswithyourpublickey000000000000000000000000000000]
  s3:
    bucket: my-kms-backups
    prefix: production
    region: eu-central-1
    role: arn:aws:iam::111122223333:role/strongroom
