#!/bin/bash
# Creates what gke.yaml needs. The cluster must have Workload Identity Federation (`--workload-pool`).
# Autopilot shortens a pod's grace period, and so can stop it before its drain has finished.
set -euo pipefail
PROJECT=my-project
LOCATION=europe-west1
BUCKET=my-kms-backups
BUCKET_LOCATION=europe-west4
export CLOUDSDK_CORE_PROJECT=$PROJECT

gcloud services enable cloudkms.googleapis.com iam.googleapis.com sts.googleapis.com
gcloud iam service-accounts create strongroom-backup
writer=strongroom-backup@$PROJECT.iam.gserviceaccount.com
number=$(gcloud projects describe "$PROJECT" --format 'value(projectNumber)')

gcloud kms keyrings create strongroom --location "$LOCATION"
gcloud kms keys create seal --keyring strongroom --location "$LOCATION" --purpose encryption
# This principal is the ServiceAccount kms/strongroom of EVERY cluster in the project.
gcloud kms keys add-iam-policy-binding seal --keyring strongroom --location "$LOCATION" \
    --role roles/cloudkms.cryptoKeyEncrypterDecrypter \
    --member "principal://iam.googleapis.com/projects/$number/locations/global/workloadIdentityPools/$PROJECT.svc.id.goog/subject/ns/kms/sa/strongroom"

# Nodes never delete backups, so also add a lifecycle rule (docs/operating/buckets.md). But a retried upload can
# replace an object, for which Google requires the permission to delete. Soft deletion lets you undo its misuse.
gcloud storage buckets create "gs://$BUCKET" --location "$BUCKET_LOCATION" --uniform-bucket-level-access \
    --public-access-prevention --soft-delete-duration 30d
gcloud iam roles create strongroomBackup --project "$PROJECT" --permissions \
    storage.objects.list,storage.objects.create,storage.objects.delete,storage.multipartUploads.create,storage.multipartUploads.abort
gcloud storage buckets add-iam-policy-binding "gs://$BUCKET" --member "serviceAccount:$writer" \
    --role "projects/$PROJECT/roles/strongroomBackup"

# The HMAC key belongs to another account than the seal, so this Secret opens no token.
hmac=$(gcloud storage hmac create "$writer" --format 'value(metadata.accessId,secret)')
read -r id secret <<<"$hmac"
kubectl create namespace kms
printf '[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n' "$id" "$secret" |
    kubectl -n kms create secret generic backup-s3 --from-file credentials=/dev/stdin
