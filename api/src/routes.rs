//! The table of routes: what the router serves and what the OpenAPI document says.

mod access;
pub(crate) mod route;
pub(crate) mod table;

use axum::Router;
use bytes::Bytes;
use gateway::requests::Authenticate;
use gateway::{Gateway, Node, Services, TypedRequest};
use model_types::Action;
use wire::recipient::{DataKey, DataKeyRequest, Decrypt, Plaintext, Random, RandomRequest};

use self::access::of_access;
use crate::frontend::RestFrontend;
use crate::handlers::audit::{audit_log, sinks, witnesses};
use crate::handlers::cluster::{backup, kits, maintenance, members, settings, status};
use crate::handlers::keys::{
    agreement, encryption, lifecycle, manage, public, signing, transfer, versions,
};
use crate::handlers::sys;
use crate::parse::pagination;
use crate::response::reply::Reply;
use crate::routes::route::{delete, get, patch, post};
use crate::routes::table::RouteTable;
use crate::{openapi, pages};

/// The API of one node: what it does itself, and what it takes to the leader.
pub fn router(gateway: Gateway<Services>) -> Router {
    documented(table()).router(RestFrontend::new(gateway))
}

pub(crate) fn table() -> RouteTable<Services> {
    of_access(of_keys(of_the_cluster()))
}

#[rustfmt::skip]
fn of_the_cluster() -> RouteTable<Services> {
    RouteTable::default()
        // System
        .on(get("/v1/sys/live", Action::Live, "Whether the process answers")
            .answers::<wire::Live>(), sys::live)
        .on(get("/v1/sys/ready", Action::Ready, "Whether the node can serve")
            .answers::<wire::Ready>(), sys::ready)
        .on(get("/v1/sys/settled", Action::Settled, "Whether a rollout may go on to the next node")
            .answers::<wire::Settled>(), sys::settled)
        .on(get("/v1/sys/health", Action::Health, "The phase, role, HSM slot and storage of the node")
            .answers::<wire::Health>(), sys::health)
        // Cluster
        .on(get("/v1/cluster", Action::ShowCluster, "Show the cluster, its nodes, and how many losses it survives")
            .answers::<wire::ClusterStatus>(), status::show)
        .on(post("/v1/cluster/join-tokens", Action::CreateJoinToken, "Create a join token for new nodes")
            .takes::<wire::CreateJoinToken>().creates::<wire::JoinToken>(), members::create_join_token)
        .on(get("/v1/cluster/join-tokens", Action::ListJoinTokens, "List the join tokens without their secrets")
            .answers::<wire::JoinTokens>(), members::join_tokens)
        .on(delete("/v1/cluster/join-tokens/{id}", Action::RevokeJoinToken, "Revoke a join token and its grant"),
            members::revoke_join_token)
        .on(post("/v1/cluster/join-tokens/{id}/grant", Action::GrantJoins, "Let a join token admit nodes without an approval")
            .takes::<wire::GrantJoins>(), members::grant_joins)
        .on(get("/v1/cluster/joins", Action::ListJoins, "List the nodes that wait for an approval")
            .answers::<wire::Joins>(), members::joins)
        .on(post("/v1/cluster/joins/{id}/approve", Action::ApproveJoin, "Approve a node")
            .takes::<wire::Approve>().answers::<wire::NodeStatus>(), members::approve)
        .on(delete("/v1/cluster/nodes/{id}", Action::RemoveNode, "Remove a node permanently")
            .query(&[members::FORCE, members::HSM_LOST]), members::remove_node)
        .on(get("/v1/cluster/exposures/{id}", Action::ListExposedVersions, "List the versions that the lost HSM of a node can open")
            .query(&[pagination::SIZE, pagination::TOKEN]).answers::<wire::ExposedVersions>(), members::exposed)
        .on(post("/v1/cluster/nodes/{id}/cordon", Action::CordonNode, "Prevent a node from becoming leader")
            .answers::<wire::NodeStatus>(), members::cordon)
        .on(post("/v1/cluster/nodes/{id}/uncordon", Action::UncordonNode, "Allow a node to become leader again")
            .answers::<wire::NodeStatus>(), members::uncordon)
        .on(post("/v1/cluster/transfer-leader", Action::TransferLeader, "Transfer the leadership to another node")
            .may_take::<wire::TransferLeader>().answers::<wire::TransferLeader>(), members::transfer_leader)
        .on(post("/v1/cluster/rotate-kek", Action::RotateKek, "Replace the key-encryption key (KEK) with a new epoch")
            .answers::<wire::Kek>(), maintenance::rotate_kek)
        .on(get("/v1/cluster/ca", Action::ShowCa, "Show the CA certificates that callers must trust")
            .answers::<wire::ClusterCa>(), maintenance::show_ca)
        .on(post("/v1/cluster/rotate-ca", Action::RotateCa, "Replace the CA that issues the nodes' certificates")
            .may_take::<wire::RotateCa>(), maintenance::rotate_ca)
        .on(delete("/v1/cluster/former-ca", Action::DropFormerCa, "Stop trusting the former CA"), maintenance::drop_former_ca)
        .on(get("/v1/cluster/operators", Action::ShowOperators, "Show the operators, who sign for new members")
            .answers::<wire::ClusterOperators>(), maintenance::show_operators)
        .on(post("/v1/cluster/operators", Action::RotateOperators, "Replace the operators")
            .takes::<wire::RotateOperators>(), maintenance::rotate_operators)
        .on(post("/v1/cluster/snapshot", Action::MakeSnapshot, "Write a snapshot of the state now")
            .answers::<wire::Snapshot>(), maintenance::snapshot)
        .stream(post("/v1/cluster/backup", Action::MakeBackup, "Download a backup of the whole state, encrypted for its recipients (age v1)")
            .takes::<wire::MakeBackup>().streams(wire::OCTETS), backup::make)
        .on(get("/v1/cluster/tombstones", Action::ListTombstones, "List the keys and versions that a restore must not bring back")
            .query(&[pagination::SIZE, pagination::TOKEN]).answers::<wire::Tombstones>(), backup::tombstones)
        .on(get("/v1/cluster/settings", Action::ShowSettings, "Show the settings of the cluster")
            .answers::<wire::Settings>(), settings::show)
        .on(patch("/v1/cluster/settings", Action::UpdateSettings, "Change the settings of the cluster")
            .takes::<wire::SettingsPatch>().answers::<wire::Settings>(), settings::update)
        .on(get("/v1/cluster/recovery-kits", Action::ListRecoveryKits, "List the recovery kits and what is wrapped to each")
            .answers::<wire::RecoveryKits>(), kits::list)
        .on(post("/v1/cluster/recovery-kits", Action::PinRecoveryKit, "Wrap every epoch of the KEK to a recovery kit as well")
            .takes::<wire::PinRecoveryKit>().creates::<wire::RecoveryKit>(), kits::pin)
        .on(delete("/v1/cluster/recovery-kits/{id}", Action::DropRecoveryKit, "Wrap nothing more to a recovery kit"), kits::drop)
        // Audit
        .on(get("/v1/audit", Action::ShowAudit, "Show the audit log and its copies")
            .answers::<wire::AuditStatus>(), audit_log::show)
        .on(get("/v1/audit/entries", Action::SearchAudit, "Search the audit log")
            .query(audit_log::SEARCH).answers::<wire::AuditEntries>(), audit_log::search)
        .on(get("/v1/audit/entries/{leaf}", Action::ShowAuditEntry, "Show one record")
            .answers::<wire::AuditEntry>(), audit_log::entry)
        .stream(get("/v1/audit/entries/{leaf}/proof", Action::ProveAuditEntry, "Prove that a record is in the log (c2sp.org/tlog-proof)")
            .query(&[audit_log::WAIT]).streams(audit_log::TEXT), audit_log::proof)
        .stream(get("/v1/audit/tail", Action::TailAudit, "Follow the audit log for up to 10 minutes")
            .query(&[audit_log::AFTER]).streams(wire::JSON_LINES), audit_log::tail)
        .stream(get("/v1/audit/checkpoint", Action::ShowCheckpoint, "The newest checkpoint (c2sp.org/tlog-checkpoint)")
            .query(&[audit_log::COSIGNED, audit_log::WAIT]).streams(audit_log::TEXT), audit_log::checkpoint)
        .stream(get("/v1/audit/tile/{tile}", Action::ShowTile, "A tile of hashes or of entries (c2sp.org/tlog-tiles)")
            .streams(wire::OCTETS), audit_log::tile)
        .on(get("/v1/audit/consistency", Action::ProveConsistency, "Prove that the log only grew")
            .query(audit_log::SIZES).answers::<wire::AuditConsistency>(), audit_log::consistency)
        .on(get("/v1/audit/signers", Action::ShowAuditSigners, "The operators' statements about those who cosign")
            .answers::<wire::AuditSigners>(), audit_log::signers)
        .on(post("/v1/audit/tag", Action::TagText, "What a text looks like in records")
            .takes::<wire::AuditText>().answers::<wire::AuditTags>(), audit_log::tag)
        .on(post("/v1/audit/prune", Action::PruneAudit, "Give up the oldest records")
            .takes::<wire::PruneAudit>().answers::<wire::AuditPruned>(), audit_log::prune)
        .on(post("/v1/audit/sinks", Action::CreateSink, "Send the audit log to a file, syslog, a webhook or an OTLP collector")
            .takes::<wire::Extended<wire::CreateSink, wire::SinkTransport>>().creates::<wire::Sink>(), sinks::create)
        .on(get("/v1/audit/sinks", Action::ListSinks, "List the sinks")
            .query(&[pagination::SIZE, pagination::TOKEN]).answers::<wire::Sinks>(), sinks::list)
        .on(get("/v1/audit/sinks/{id}", Action::ShowSink, "Show a sink")
            .answers::<wire::Sink>(), sinks::show)
        .on(patch("/v1/audit/sinks/{id}", Action::UpdateSink, "Change a sink, or its position")
            .takes::<wire::Extended<wire::UpdateSink, wire::SinkTransport>>().answers::<wire::Sink>(), sinks::update)
        .on(delete("/v1/audit/sinks/{id}", Action::DeleteSink, "Remove a sink"), sinks::delete)
        .on(get("/v1/audit/witnesses", Action::ListWitnesses, "List the witnesses")
            .answers::<wire::Witnesses>(), witnesses::list)
        .on(patch("/v1/audit/witnesses", Action::UpdateWitnesses, "Replace the list of witnesses")
            .takes::<wire::UpdateWitnesses>().answers::<wire::Witnesses>(), witnesses::update)
}

#[rustfmt::skip]
fn of_keys(table: RouteTable<Services>) -> RouteTable<Services> {
    table
        // Keys
        .on(post("/v1/keys", Action::CreateKey, "Create a key")
            .takes::<wire::CreateKey>().creates::<wire::Key>(), manage::create)
        .on(get("/v1/keys", Action::ListKeys, "List the keys")
            .query(manage::LIST)
            .answers::<wire::Keys>(), manage::list)
        .on(get("/v1/keys/{name}", Action::ShowKey, "Show a key").answers::<wire::Key>(), manage::show)
        .on(patch("/v1/keys/{name}", Action::UpdateKey, "Change the description, labels, rotation, dates or limits of a key")
            .takes::<wire::UpdateKey>().answers::<wire::Key>(), manage::update)
        .on(post("/v1/keys/{name}/rotate", Action::RotateKey, "Create a new primary version of a key")
            .may_take::<wire::RotateKey>().answers::<wire::Key>(), manage::rotate)
        .on(post("/v1/keys/{name}/disable", Action::DisableKey, "Disable a key: it can not be used until it is enabled")
            .answers::<wire::Key>(), lifecycle::disable_key)
        .on(post("/v1/keys/{name}/enable", Action::EnableKey, "Enable a key")
            .answers::<wire::Key>(), lifecycle::enable_key)
        .on(post("/v1/keys/{name}/schedule-destruction", Action::ScheduleKeyDestruction, "Schedule the destruction of a key")
            .may_take::<wire::ScheduleDestruction>().answers::<wire::Key>(), lifecycle::schedule_key_destruction)
        .on(post("/v1/keys/{name}/cancel-destruction", Action::CancelKeyDestruction, "Cancel the destruction of a key, which is then disabled")
            .answers::<wire::Key>(), lifecycle::cancel_key_destruction)
        .on(post("/v1/keys/{name}/activate", Action::ActivateKey, "Activate a key before its date")
            .answers::<wire::Key>(), lifecycle::activate_key)
        .on(post("/v1/keys/{name}/suspend", Action::SuspendKey, "Suspend a key: it only processes until it is enabled")
            .answers::<wire::Key>(), lifecycle::suspend_key)
        .on(post("/v1/keys/{name}/deactivate", Action::DeactivateKey, "Deactivate a key for good: it only processes")
            .answers::<wire::Key>(), lifecycle::deactivate_key)
        .on(post("/v1/keys/{name}/compromise", Action::CompromiseKey, "Mark a key as compromised, for good")
            .takes::<wire::CompromiseRequest>().answers::<wire::Key>(), lifecycle::compromise_key)
        .on(post("/v1/keys/{name}/accept-exposure", Action::UpdateKey, "Keep a key as it is after a lost HSM, a restore or a recovery")
            .named("accept_key_exposure").takes::<wire::AcceptExposure>().answers::<wire::Key>(), lifecycle::accept_exposure)
        .on(post("/v1/keys/{name}/primary", Action::SetPrimary, "Choose the version that protects")
            .takes::<wire::SetPrimary>().answers::<wire::Key>(), manage::set_primary)
        // Versions
        .on(get("/v1/keys/{name}/versions", Action::ListVersions, "List the versions of a key")
            .query(&[pagination::SIZE, pagination::TOKEN]).answers::<wire::Versions>(), versions::list)
        .on(post("/v1/keys/{name}/versions/{version}/disable", Action::DisableVersion, "Disable a version of a key")
            .answers::<wire::Version>(), lifecycle::disable_version)
        .on(post("/v1/keys/{name}/versions/{version}/enable", Action::EnableVersion, "Enable a version of a key")
            .answers::<wire::Version>(), lifecycle::enable_version)
        .on(post("/v1/keys/{name}/versions/{version}/schedule-destruction", Action::ScheduleVersionDestruction, "Schedule the destruction of a version")
            .may_take::<wire::ScheduleDestruction>().answers::<wire::Version>(), lifecycle::schedule_version_destruction)
        .on(post("/v1/keys/{name}/versions/{version}/cancel-destruction", Action::CancelVersionDestruction, "Cancel the destruction of a version, which is then disabled")
            .answers::<wire::Version>(), lifecycle::cancel_version_destruction)
        .on(post("/v1/keys/{name}/versions/{version}/activate", Action::ActivateVersion, "Activate a version before its date")
            .answers::<wire::Version>(), lifecycle::activate_version)
        .on(post("/v1/keys/{name}/versions/{version}/suspend", Action::SuspendVersion, "Suspend a version: it only processes until it is enabled")
            .answers::<wire::Version>(), lifecycle::suspend_version)
        .on(post("/v1/keys/{name}/versions/{version}/deactivate", Action::DeactivateVersion, "Deactivate a version for good: it only processes")
            .answers::<wire::Version>(), lifecycle::deactivate_version)
        .on(post("/v1/keys/{name}/versions/{version}/compromise", Action::CompromiseVersion, "Mark a version as compromised, for good")
            .takes::<wire::CompromiseRequest>().answers::<wire::Version>(), lifecycle::compromise_version)
        // Uses
        .on(post("/v1/keys/{name}/encrypt", Action::Encrypt, "Encrypt a small value, or a batch of them")
            .takes_batch::<wire::Encrypt>().answers_batch::<wire::Ciphertext>(), encryption::encrypt)
        .on(post("/v1/keys/{name}/decrypt", Action::Decrypt, "Decrypt what this key encrypted")
            .takes_ciphertexts::<Decrypt>().answers_batch::<Plaintext>(), encryption::decrypt)
        .on(post("/v1/decrypt", Action::DecryptAny, "Decrypt with the key that the ciphertext names")
            .takes_ciphertexts::<Decrypt>().answers_batch::<Plaintext>(), encryption::decrypt_any)
        .on(post("/v1/keys/{name}/reencrypt", Action::Reencrypt, "Encrypt a ciphertext anew; the plaintext never leaves the cluster")
            .takes_ciphertexts::<wire::Reencrypt>().answers_batch::<wire::Ciphertext>(), encryption::reencrypt)
        .on(post("/v1/keys/{name}/data-key", Action::MakeDataKey, "Create a data key")
            .takes::<DataKeyRequest>().answers::<DataKey>(), encryption::data_key)
        .on(post("/v1/random", Action::DrawRandom, "Draw random bytes")
            .takes::<RandomRequest>().answers::<Random>(), encryption::random)
        .on(post("/v1/keys/{name}/data-key-pair", Action::MakeDataKeyPair, "Create a key pair whose private key is encrypted under this key")
            .takes::<wire::DataKeyPairRequest>().answers::<wire::DataKeyPair>(), encryption::data_key_pair)
        .on(post("/v1/keys/{name}/sign", Action::Sign, "Sign a message or a digest")
            .takes_batch::<wire::SignRequest>().answers_batch::<wire::Signature>(), signing::sign)
        .on(post("/v1/keys/{name}/verify", Action::Verify, "Verify a signature")
            .takes_batch::<wire::Verify>().answers_batch::<wire::Verified>(), signing::verify)
        .on(post("/v1/keys/{name}/mac", Action::Mac, "Make a message authentication code")
            .takes_batch::<wire::MakeMac>().answers_batch::<wire::Mac>(), signing::mac)
        .on(post("/v1/keys/{name}/verify-mac", Action::VerifyMac, "Verify a message authentication code")
            .takes_batch::<wire::VerifyMac>().answers_batch::<wire::Verified>(), signing::verify_mac)
        .on(post("/v1/hash", Action::Hash, "Hash a message")
            .takes::<wire::HashRequest>().answers::<wire::Digest>(), signing::hash)
        .on(post("/v1/keys/{name}/agree", Action::Agree, "Agree on a secret with the holder of a public key")
            .takes::<wire::Agree>().answers::<wire::SharedSecret>(), agreement::agree)
        .on(post("/v1/keys/{name}/encapsulate", Action::Encapsulate, "Create a shared secret and its ciphertext")
            .may_take::<wire::Encapsulate>().answers::<wire::SharedSecret>(), agreement::encapsulate)
        .on(post("/v1/keys/{name}/decapsulate", Action::Decapsulate, "Recover a shared secret from its ciphertext")
            .takes::<wire::Decapsulate>().answers::<wire::SharedSecret>(), agreement::decapsulate)
        .on(post("/v1/keys/{name}/derive", Action::Derive, "Derive a key for a context")
            .takes::<wire::Derive>().answers::<wire::Derived>(), agreement::derive)
        // Public keys and certificates
        .on(get("/v1/keys/{name}/public-key", Action::ShowPublicKey, "Show the public key of a version")
            .query(&[public::VERSION]).answers::<wire::PublicKey>(), public::public_key)
        .on(get("/v1/jwks", Action::ShowJwks, "The public keys of the keys with the label jwks=true")
            .answers::<wire::Jwks>(), public::jwks)
        .on(post("/v1/keys/{name}/csr", Action::MakeCsr, "Create a certificate signing request")
            .takes::<wire::CsrRequest>().answers::<wire::Csr>(), public::csr)
        .on(post("/v1/keys/{name}/certificates", Action::StoreCertificate, "Store certificates with a key, or have it sign one for itself")
            .takes::<wire::CertificateRequest>().answers::<wire::Certificate>(), public::certificate)
        .on(get("/v1/keys/{name}/certificates", Action::ListCertificates, "List the certificates that are stored with a key")
            .query(&[pagination::SIZE, pagination::TOKEN]).answers::<wire::Certificates>(), public::certificates)
        // Material on its way in and out
        .on(post("/v1/keys/{name}/wrap", Action::Wrap, "Wrap key material, or another key")
            .takes::<wire::Wrap>().answers::<wire::Wrapped>(), transfer::wrap)
        .on(post("/v1/keys/{name}/unwrap", Action::Unwrap, "Unwrap key material")
            .takes::<wire::Unwrap>().answers::<wire::KeyMaterial>(), transfer::unwrap)
        .on(post("/v1/keys/{name}/import-parameters", Action::MakeImportParameters, "Create a public key to which material is sealed for one import")
            .may_take::<wire::ImportParametersRequest>().answers::<wire::ImportParameters>(), transfer::import_parameters)
        .on(post("/v1/keys/{name}/import", Action::ImportKey, "Import key material")
            .takes::<wire::Import>().answers::<wire::Key>(), transfer::import)
        .on(post("/v1/keys/{name}/export", Action::ExportKey, "Export the material of a version")
            .may_take::<wire::ExportRequest>().answers::<wire::KeyMaterial>(), transfer::export)
        .on(post("/v1/keys/{name}/backup", Action::BackUpKey, "Back up a key with all its versions")
            .may_take::<wire::KeyBackupRequest>().answers::<wire::KeyBackup>(), transfer::back_up)
        .on(post("/v1/keys/restore", Action::RestoreKey, "Restore a key from its backup")
            .takes::<wire::RestoreKey>().with_ciphertexts().answers::<wire::Key>(), transfer::restore)
        .on(get("/v1/backup-recipient", Action::ShowBackupRecipient, "The public key with which other lineages back up keys for this one")
            .answers::<wire::BackupRecipient>(), transfer::backup_recipient)
}

/// The document stands in the table that it is made of, and so do the pages that are made of it.
fn documented<N: Node>(table: RouteTable<N>) -> RouteTable<N>
where
    Authenticate: TypedRequest<N, Response = ()>,
{
    let route =
        get("/v1/openapi.json", Action::Openapi, "This document").streams("application/json");
    let document = openapi::document(table.routes.iter().chain([&route]));
    let table = pages::all(&document).fold(table, RouteTable::page);
    let document = Bytes::from(document.to_string());
    table.on(route, move |_, _| {
        let document = document.clone();
        async move { Ok(Reply::document(document)) }
    })
}
