#!/bin/bash
# Creates what eks.yaml needs. The cluster must have the EBS CSI driver and an IAM OIDC provider
# (`eksctl utils associate-iam-oidc-provider`).
set -euo pipefail
export AWS_REGION=eu-west-1
CLUSTER=my-cluster
BUCKET=my-kms-backups
BUCKET_REGION=eu-central-1

account=$(aws sts get-caller-identity --query Account --output text)
issuer=$(aws eks describe-cluster --name "$CLUSTER" --query cluster.identity.oidc.issuer --output text)
issuer=${issuer#https://}

key=$(aws kms create-key --description 'Strongroom seal' --query KeyMetadata.Arn --output text)
aws kms create-alias --alias-name alias/strongroom --target-key-id "$key"
aws kms enable-key-rotation --key-id "$key"

# Nodes never delete backups, so also add a lifecycle rule (docs/operating/buckets.md).
# Never encrypt this bucket with a key from an external key store (XKS) that this cluster serves.
aws s3 mb "s3://$BUCKET" --region "$BUCKET_REGION"
aws s3api put-bucket-versioning --bucket "$BUCKET" --region "$BUCKET_REGION" --versioning-configuration Status=Enabled

# The chart projects the token itself, so the ServiceAccount needs no annotation.
aws iam create-role --role-name strongroom --assume-role-policy-document file:///dev/stdin <<END
{"Version": "2012-10-17", "Statement": [{
  "Effect": "Allow",
  "Action": "sts:AssumeRoleWithWebIdentity",
  "Principal": {"Federated": "arn:aws:iam::$account:oidc-provider/$issuer"},
  "Condition": {"StringEquals": {"$issuer:sub": "system:serviceaccount:kms:strongroom", "$issuer:aud": "sts.amazonaws.com"}}
}]}
END
aws iam put-role-policy --role-name strongroom --policy-name seal-and-backup --policy-document file:///dev/stdin <<END
{"Version": "2012-10-17", "Statement": [
  {"Effect": "Allow", "Action": ["kms:Encrypt", "kms:Decrypt"], "Resource": "$key",
   "Condition": {"StringLike": {"kms:EncryptionContext:strongroom-node": "strongroom-*"}}},
  {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::$BUCKET"},
  {"Effect": "Allow", "Action": ["s3:PutObject", "s3:AbortMultipartUpload"], "Resource": "arn:aws:s3:::$BUCKET/production/*"}
]}
END

kubectl create namespace kms
kubectl apply --filename - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: strongroom}
# In EKS Auto Mode, use ebs.csi.eks.amazonaws.com.
provisioner: ebs.csi.aws.com
# This uses the account's default key for EBS. If that key may ever come from this cluster through XKS, name another
# as kmsKeyId, because the nodes could not read their volumes after an outage.
parameters: {type: gp3, encrypted: "true"}
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
END
