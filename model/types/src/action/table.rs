//! The declaration of every action. Raft commands store a row's position, so add new rows at the end.
//!
//! | column | meaning |
//! |---|---|
//! | name | The OpenAPI operation id. It is stored with each `Idempotency-Key`, so it must never change. |
//! | `since` | The first state format whose audit log can record the action. |
//! | kind | Where the request is served, and whether it may be retried. |
//! | `needs` | The permission that the caller must have, if any. |
//! | `as` | The action under whose name the audit log records this one, if that is another. |
//! | `also` | The effects that a request can have besides those of its permission. Leave out those of a change to a key, which follow from the key's records. |
//! | `secret` | Whether the response can contain a plaintext, key material or a credential. |

use super::RequestKind;
use crate::{Effect, Right, words};

macro_rules! actions {
    ($(
        $action:ident = $name:literal, since $since:literal, $kind:ident, needs [$($right:ident)?],
        as [$($audited:ident)?], also [$($effect:ident),*], secret $secret:literal;
    )+) => {
        words! {
            /// A kind of request that a node can serve.
            Action { $($action = $name,)+ }
        }

        /// The declarations, in the order of the variants of [`Action`].
        pub(super) const DECLARATIONS: &[Declaration] = &[$(Declaration {
            since: $since,
            kind: RequestKind::$kind,
            right: [$(Right::$right)?].first().copied(),
            audited_as: [$(Action::$audited)?].first().copied(),
            further_effects: &[$(Effect::$effect),*],
            returns_secret: $secret,
        }),+];
    };
}

pub(super) struct Declaration {
    pub(super) since: u16,
    pub(super) kind: RequestKind,
    pub(super) right: Option<Right>,
    pub(super) audited_as: Option<Action>,
    pub(super) further_effects: &'static [Effect],
    pub(super) returns_secret: bool,
}

actions! {
    Live = "live", since 4, Public, needs [], as [], also [], secret false;
    Ready = "ready", since 4, Public, needs [], as [], also [], secret false;
    Settled = "settled", since 4, Public, needs [], as [], also [], secret false;
    Health = "health", since 4, Public, needs [], as [], also [], secret false;
    ShowCluster = "show_cluster", since 4, Read, needs [ShowCluster], as [], also [], secret false;
    CreateJoinToken = "create_join_token", since 4, Change, needs [CreateJoinToken], as [], also [], secret true;
    ListJoinTokens = "list_join_tokens", since 4, Read, needs [ListJoinTokens], as [], also [], secret false;
    RevokeJoinToken = "revoke_join_token", since 4, Change, needs [RevokeJoinToken], as [], also [], secret false;
    GrantJoins = "grant_joins", since 4, Change, needs [GrantJoins], as [], also [], secret false;
    ListJoins = "list_joins", since 4, Read, needs [ListJoins], as [], also [], secret false;
    ApproveJoin = "approve_join", since 4, Change, needs [ApproveJoin], as [], also [], secret false;
    RemoveNode = "remove_node", since 4, Change, needs [RemoveNode], as [], also [], secret false;
    ListExposedVersions = "list_exposed_versions", since 4, Read, needs [ListExposedVersions], as [], also [], secret false;
    CordonNode = "cordon_node", since 4, Change, needs [CordonNode], as [], also [], secret false;
    UncordonNode = "uncordon_node", since 4, Change, needs [UncordonNode], as [], also [], secret false;
    TransferLeader = "transfer_leader", since 4, NonIdempotent, needs [TransferLeader], as [], also [], secret false;
    RotateKek = "rotate_kek", since 4, Change, needs [RotateKek], as [], also [], secret false;
    ShowClusterCa = "show_ca", since 4, Read, needs [ShowClusterCa], as [], also [], secret false;
    RotateClusterCa = "rotate_ca", since 4, Change, needs [RotateClusterCa], as [], also [], secret false;
    DropFormerClusterCa = "drop_former_ca", since 4, Change, needs [DropFormerClusterCa], as [], also [], secret false;
    ShowOperators = "show_operators", since 4, Read, needs [ShowOperators], as [], also [], secret false;
    RotateOperators = "rotate_operators", since 4, Change, needs [RotateOperators], as [], also [], secret false;
    MakeSnapshot = "make_snapshot", since 4, NonIdempotent, needs [MakeSnapshot], as [], also [], secret false;
    MakeBackup = "make_backup", since 4, Local, needs [MakeBackup], as [], also [], secret true;
    ListTombstones = "list_tombstones", since 4, Read, needs [ListTombstones], as [], also [], secret false;
    ShowSettings = "show_settings", since 4, Read, needs [ShowSettings], as [], also [], secret false;
    UpdateSettings = "update_settings", since 4, Change, needs [UpdateSettings], as [], also [], secret false;
    ListRecoveryKits = "list_recovery_kits", since 4, Read, needs [ListRecoveryKits], as [], also [], secret false;
    PinRecoveryKit = "pin_recovery_kit", since 4, Change, needs [PinRecoveryKit], as [], also [], secret false;
    DropRecoveryKit = "drop_recovery_kit", since 4, Change, needs [DropRecoveryKit], as [], also [], secret false;
    CreateToken = "create_token", since 4, Change, needs [CreateToken], as [], also [], secret true;
    ListTokens = "list_tokens", since 4, Read, needs [ListTokens], as [], also [], secret false;
    RevokeToken = "revoke_token", since 4, Change, needs [RevokeToken], as [], also [], secret false;
    CreateKey = "create_key", since 4, Change, needs [CreateKey], as [], also [], secret false;
    ListKeys = "list_keys", since 4, Read, needs [ListKeys], as [], also [], secret false;
    ShowKey = "show_key", since 4, Read, needs [ShowKey], as [], also [], secret false;
    UpdateKey = "update_key", since 4, Change, needs [UpdateKey], as [], also [], secret false;
    RotateKey = "rotate_key", since 4, Change, needs [RotateKey], as [], also [], secret false;
    DisableKey = "disable_key", since 4, Change, needs [DisableKey], as [], also [], secret false;
    EnableKey = "enable_key", since 4, Change, needs [EnableKey], as [], also [], secret false;
    ScheduleKeyDestruction = "schedule_key_destruction", since 4, Change, needs [ScheduleKeyDestruction], as [], also [], secret false;
    CancelKeyDestruction = "cancel_key_destruction", since 4, Change, needs [CancelKeyDestruction], as [], also [], secret false;
    ListVersions = "list_versions", since 4, Read, needs [ListVersions], as [], also [], secret false;
    DisableVersion = "disable_version", since 4, Change, needs [DisableVersion], as [], also [], secret false;
    EnableVersion = "enable_version", since 4, Change, needs [EnableVersion], as [], also [], secret false;
    ScheduleVersionDestruction = "schedule_version_destruction", since 4, Change, needs [ScheduleVersionDestruction], as [], also [], secret false;
    CancelVersionDestruction = "cancel_version_destruction", since 4, Change, needs [CancelVersionDestruction], as [], also [], secret false;
    Encrypt = "encrypt", since 4, CryptoOperation, needs [Encrypt], as [], also [], secret false;
    Decrypt = "decrypt", since 4, CryptoOperation, needs [Decrypt], as [], also [], secret true;
    DecryptAny = "decrypt_any", since 4, CryptoOperation, needs [Decrypt], as [Decrypt], also [], secret true;
    Reencrypt = "reencrypt", since 4, CryptoOperation, needs [ReencryptFrom], as [], also [], secret false;
    MakeDataKey = "make_data_key", since 4, CryptoOperation, needs [MakeDataKey], as [], also [], secret true;
    DrawRandom = "draw_random", since 4, CryptoOperation, needs [DrawRandom], as [], also [], secret true;
    Openapi = "openapi", since 4, Public, needs [], as [], also [], secret false;
    Authenticate = "authenticate", since 4, Read, needs [], as [], also [], secret false;
    Record = "record", since 4, Read, needs [], as [], also [], secret false;
    ShowAudit = "show_audit", since 4, Local, needs [ReadAudit], as [], also [], secret false;
    SearchAudit = "search_audit", since 4, Local, needs [ReadAudit], as [], also [], secret false;
    ShowAuditEntry = "show_audit_entry", since 4, Local, needs [ReadAudit], as [], also [], secret false;
    ProveAuditEntry = "prove_audit_entry", since 4, Local, needs [ExportAudit], as [], also [], secret false;
    TailAudit = "tail_audit", since 4, Local, needs [ReadAudit], as [], also [], secret false;
    ShowCheckpoint = "show_checkpoint", since 4, Local, needs [ExportAudit], as [], also [], secret false;
    ShowTile = "show_tile", since 4, Local, needs [ExportAudit], as [], also [], secret false;
    ProveConsistency = "prove_consistency", since 4, Local, needs [ExportAudit], as [], also [], secret false;
    ShowAuditSigners = "show_audit_signers", since 4, Local, needs [ExportAudit], as [], also [], secret false;
    TagText = "tag_text", since 4, Local, needs [TagText], as [], also [], secret false;
    ListSeenTokens = "list_seen_tokens", since 4, Read, needs [ListTokens], as [], also [], secret false;
    CreateSink = "create_audit_sink", since 4, Change, needs [PutAuditSink], as [], also [], secret false;
    ListSinks = "list_audit_sinks", since 4, Read, needs [ListAuditSinks], as [], also [], secret false;
    ShowSink = "show_audit_sink", since 4, Read, needs [ListAuditSinks], as [], also [], secret false;
    UpdateSink = "update_audit_sink", since 4, Change, needs [PutAuditSink], as [], also [], secret false;
    DeleteSink = "delete_audit_sink", since 4, Change, needs [DeleteAuditSink], as [], also [], secret false;
    ListWitnesses = "list_audit_witnesses", since 4, Read, needs [ListAuditWitnesses], as [], also [], secret false;
    UpdateWitnesses = "update_audit_witnesses", since 4, Change, needs [UpdateAuditWitnesses], as [], also [], secret false;
    PruneAudit = "prune_audit", since 4, Change, needs [PruneAudit], as [], also [], secret false;
    ActivateKey = "activate_key", since 4, Change, needs [ActivateKey], as [], also [], secret false;
    SuspendKey = "suspend_key", since 4, Change, needs [SuspendKey], as [], also [], secret false;
    DeactivateKey = "deactivate_key", since 4, Change, needs [DeactivateKey], as [], also [], secret false;
    CompromiseKey = "compromise_key", since 4, Change, needs [CompromiseKey], as [], also [], secret false;
    ActivateVersion = "activate_version", since 4, Change, needs [ActivateVersion], as [], also [], secret false;
    SuspendVersion = "suspend_version", since 4, Change, needs [SuspendVersion], as [], also [], secret false;
    DeactivateVersion = "deactivate_version", since 4, Change, needs [DeactivateVersion], as [], also [], secret false;
    CompromiseVersion = "compromise_version", since 4, Change, needs [CompromiseVersion], as [], also [], secret false;
    SetPrimary = "set_primary", since 4, Change, needs [SetPrimary], as [], also [], secret false;
    ShowPublicKey = "show_public_key", since 4, Read, needs [ShowPublicKey], as [], also [], secret false;
    Sign = "sign", since 4, CryptoOperation, needs [Sign], as [], also [], secret false;
    Verify = "verify", since 4, CryptoOperation, needs [Verify], as [], also [], secret false;
    Mac = "mac", since 4, CryptoOperation, needs [Mac], as [], also [], secret false;
    VerifyMac = "verify_mac", since 4, CryptoOperation, needs [VerifyMac], as [], also [], secret false;
    Agree = "agree", since 4, CryptoOperation, needs [Agree], as [], also [], secret true;
    Encapsulate = "encapsulate", since 4, CryptoOperation, needs [Encapsulate], as [], also [], secret true;
    Decapsulate = "decapsulate", since 4, CryptoOperation, needs [Decapsulate], as [], also [], secret true;
    Derive = "derive", since 4, CryptoOperation, needs [Derive], as [], also [], secret true;
    MakeDataKeyPair = "make_data_key_pair", since 4, CryptoOperation, needs [MakeDataKeyPair], as [], also [], secret true;
    Wrap = "wrap", since 4, CryptoOperation, needs [Wrap], as [], also [ReleaseMaterial], secret true;
    Unwrap = "unwrap", since 4, CryptoOperation, needs [Unwrap], as [], also [], secret true;
    Hash = "hash", since 4, CryptoOperation, needs [Hash], as [], also [], secret false;
    MakeCsr = "make_csr", since 4, CryptoOperation, needs [MakeCsr], as [], also [], secret false;
    SignCertificate = "sign_certificate", since 4, CryptoOperation, needs [SignCertificate], as [], also [], secret false;
    StoreCertificate = "store_certificate", since 4, Change, needs [StoreCertificate], as [], also [], secret false;
    ListCertificates = "list_certificates", since 4, Read, needs [ListCertificates], as [], also [], secret false;
    ShowJwks = "show_jwks", since 4, Public, needs [], as [], also [], secret false;
    MakeImportParameters = "make_import_parameters", since 4, Change, needs [ImportParameters], as [], also [], secret false;
    ImportKey = "import_key", since 4, Change, needs [ImportKey], as [], also [], secret false;
    ExportKey = "export_key", since 4, CryptoOperation, needs [ExportKey], as [], also [], secret true;
    BackUpKey = "back_up_key", since 4, CryptoOperation, needs [BackUpKey], as [], also [], secret true;
    RestoreKey = "restore_key", since 4, Change, needs [RestoreKey], as [], also [], secret false;
    ShowBackupRecipient = "show_backup_recipient", since 4, Read, needs [ShowBackupRecipient], as [], also [], secret false;
    ShowSelf = "show_self", since 4, Read, needs [], as [], also [], secret false;
    Login = "login", since 4, Change, needs [], as [], also [], secret true;
    Logout = "logout", since 4, Change, needs [], as [], also [], secret false;
    ListLoginIssuers = "list_login_issuers", since 4, Public, needs [], as [], also [], secret false;
    RenewToken = "renew_token", since 4, Change, needs [CreateToken], as [], also [], secret false;
    CreateBinding = "create_binding", since 4, Change, needs [CreateBinding], as [], also [], secret false;
    ListBindings = "list_bindings", since 4, Read, needs [ListBindings], as [], also [], secret false;
    DeleteBinding = "delete_binding", since 4, Change, needs [DeleteBinding], as [], also [], secret false;
    PutPolicy = "put_policy", since 4, Change, needs [PutPolicy], as [], also [], secret false;
    ListPolicies = "list_policies", since 4, Read, needs [ListPolicies], as [], also [], secret false;
    ShowPolicy = "show_policy", since 4, Read, needs [ShowPolicy], as [], also [], secret false;
    DeletePolicy = "delete_policy", since 4, Change, needs [DeletePolicy], as [], also [], secret false;
    ShowPolicySchema = "show_policy_schema", since 4, Read, needs [], as [], also [], secret false;
    TestPolicy = "test_policy", since 4, Read, needs [TestPolicy], as [], also [], secret false;
    Explain = "explain", since 4, Read, needs [Explain], as [], also [], secret false;
    WhoCan = "who_can", since 4, Read, needs [WhoCan], as [], also [], secret false;
    CreateNamespace = "create_namespace", since 4, Change, needs [CreateNamespace], as [], also [], secret false;
    ListNamespaces = "list_namespaces", since 4, Read, needs [ListNamespaces], as [], also [], secret false;
    ShowNamespace = "show_namespace", since 4, Read, needs [ShowNamespace], as [], also [], secret false;
    UpdateNamespace = "update_namespace", since 4, Change, needs [UpdateNamespace], as [], also [], secret false;
    DeleteNamespace = "delete_namespace", since 4, Change, needs [DeleteNamespace], as [], also [], secret false;
    FreezeNamespace = "freeze_namespace", since 4, Change, needs [FreezeNamespace], as [], also [], secret false;
    ThawNamespace = "thaw_namespace", since 4, Change, needs [ThawNamespace], as [], also [WidenAccess], secret false;
    PutIssuer = "put_issuer", since 4, Change, needs [PutIssuer], as [], also [], secret false;
    ListIssuers = "list_issuers", since 4, Read, needs [ListIssuers], as [], also [], secret false;
    ShowIssuer = "show_issuer", since 4, Read, needs [ListIssuers], as [], also [], secret false;
    DeleteIssuer = "delete_issuer", since 4, Change, needs [DeleteIssuer], as [], also [], secret false;
    RefreshIssuer = "refresh_issuer", since 4, Change, needs [RefreshIssuer], as [], also [], secret false;
    RevokePrincipal = "revoke_principal", since 4, Change, needs [RevokePrincipal], as [], also [WidenAccess], secret false;
    RefuseCredential = "refuse_credential", since 4, Change, needs [RefuseCredential], as [], also [], secret false;
    CreateMachine = "create_machine", since 4, Change, needs [CreateMachine], as [], also [], secret false;
    ListMachines = "list_machines", since 4, Read, needs [ListMachines], as [], also [], secret false;
    ShowMachine = "show_machine", since 4, Read, needs [ListMachines], as [], also [], secret false;
    RevokeMachine = "revoke_machine", since 4, Change, needs [RevokeMachine], as [], also [], secret false;
    CreateMachineSecret = "create_machine_secret", since 4, Change, needs [CreateMachineSecret], as [], also [], secret true;
    RevokeMachineSecret = "revoke_machine_secret", since 4, Change, needs [RevokeMachine], as [], also [], secret false;
    RecoverAccess = "recover_access", since 4, NonIdempotent, needs [], as [], also [], secret true;
    CatchUp = "catch_up", since 4, Read, needs [], as [], also [], secret false;
    CheckIssuer = "check_issuer", since 5, Read, needs [ListIssuers], as [], also [], secret false;
    RegisterCertificate = "register_certificate", since 5, Change, needs [RegisterCertificate], as [], also [ReleaseMaterial], secret true;
    ListClientCertificates = "list_client_certificates", since 5, Read, needs [ListTokens], as [], also [], secret false;
    RevokeClientCertificate = "revoke_client_certificate", since 5, Change, needs [RevokeToken], as [], also [], secret false;
    ShowAttributes = "show_attributes", since 5, Read, needs [ShowKey], as [], also [], secret false;
    SetAttributes = "set_attributes", since 5, Change, needs [UpdateKey], as [], also [], secret false;
    RawEncrypt = "raw_encrypt", since 5, CryptoOperation, needs [Encrypt], as [Encrypt], also [Decrypt], secret false;
    RawDecrypt = "raw_decrypt", since 5, CryptoOperation, needs [Decrypt], as [Decrypt], also [], secret true;
    CreateObject = "create_object", since 5, Change, needs [CreateKey], as [CreateKey], also [], secret false;
    FindObjects = "find_objects", since 5, Read, needs [ListKeys], as [ListKeys], also [], secret false;
    FetchObject = "fetch_object", since 5, CryptoOperation, needs [ExportKey], as [ExportKey], also [Decrypt], secret true;
    DeactivateObject = "deactivate_object", since 5, Change, needs [DeactivateKey], as [DeactivateKey], also [], secret false;
    CompromiseObject = "compromise_object", since 5, Change, needs [CompromiseKey], as [CompromiseKey], also [], secret false;
    UnwrapObject = "unwrap_object", since 5, CryptoOperation, needs [Unwrap], as [Unwrap], also [ReleaseMaterial], secret true;
    DeriveObject = "derive_object", since 5, CryptoOperation, needs [Derive], as [Derive], also [ReleaseMaterial], secret true;
    ListInventory = "list_inventory", since 5, Read, needs [], as [], also [], secret false;
    ShowStatistics = "show_statistics", since 5, Read, needs [ShowCluster], as [], also [], secret false;
    ShowActivity = "show_activity", since 5, Local, needs [ReadAudit], as [], also [], secret false;
    CreateSignInLink = "create_sign_in_link", since 5, Change, needs [], as [], also [], secret true;
    ShowPermissions = "show_permissions", since 5, Read, needs [], as [], also [], secret false;
    ShowPrincipalNames = "show_principal_names", since 5, Read, needs [], as [], also [], secret false;
    PutApprovalRule = "put_approval_rule", since 5, Change, needs [PutApprovalRule], as [], also [], secret false;
    ListApprovalRules = "list_approval_rules", since 5, Read, needs [ListApprovalRules], as [], also [], secret false;
    ShowApprovalRule = "show_approval_rule", since 5, Read, needs [ListApprovalRules], as [], also [], secret false;
    DeleteApprovalRule = "delete_approval_rule", since 5, Change, needs [DeleteApprovalRule], as [], also [], secret false;
    RequestApproval = "request_approval", since 5, Local, needs [], as [], also [], secret false;
    ListApprovals = "list_approvals", since 5, Read, needs [], as [], also [], secret false;
    ShowApproval = "show_approval", since 5, Read, needs [], as [], also [], secret false;
    ApproveRequest = "approve", since 5, Change, needs [], as [], also [], secret false;
    RejectRequest = "reject", since 5, Change, needs [], as [], also [], secret false;
    CancelApproval = "cancel_approval", since 5, Change, needs [], as [], also [], secret false;
    ExecuteApproval = "execute_approval", since 5, Read, needs [], as [], also [], secret false;
    NameOperators = "name_operators", since 5, Change, needs [RotateOperators], as [], also [], secret false;
    MakeReport = "make_report", since 5, Local, needs [MakeReport], as [], also [], secret false;
    RecordReport = "record_report", since 5, Change, needs [MakeReport], as [], also [], secret false;
    CreateTransitKey = "create_transit_key", since 5, Change, needs [CreateKey], as [CreateKey], also [], secret false;
    ShowTransitKey = "show_transit_key", since 5, Read, needs [ShowKey], as [ShowKey], also [], secret false;
    ConfigureTransitKey = "configure_transit_key", since 5, Change, needs [UpdateKey], as [UpdateKey], also [], secret false;
    TrimTransitKey = "trim_transit_key", since 5, Change, needs [ScheduleVersionDestruction], as [ScheduleVersionDestruction], also [], secret false;
    ImportTransitVersion = "import_transit_version", since 5, Change, needs [ImportKey], as [ImportKey], also [], secret false;
    ShowWrappingKey = "show_wrapping_key", since 5, Read, needs [ShowBackupRecipient], as [], also [], secret false;
    MigrateKey = "migrate_key", since 5, Change, needs [ImportKey], as [ImportKey], also [], secret false;
    ShowToken = "show_token", since 5, Read, needs [], as [], also [], secret false;
    CreateAccessKey = "create_access_key", since 5, Change, needs [CreateAccessKey], as [], also [], secret true;
    ListAccessKeys = "list_access_keys", since 5, Read, needs [ListTokens], as [], also [], secret false;
    RevokeAccessKey = "revoke_access_key", since 5, Change, needs [RevokeToken], as [], also [], secret false;
    PutAlias = "put_alias", since 5, Change, needs [UpdateKey], as [], also [], secret false;
    ListAliases = "list_aliases", since 5, Read, needs [ListKeys], as [], also [], secret false;
    ShowAlias = "show_alias", since 5, Read, needs [ListKeys], as [], also [], secret false;
    DeleteAlias = "delete_alias", since 5, Change, needs [UpdateKey], as [], also [], secret false;
    SetTags = "set_tags", since 5, Change, needs [UpdateKey], as [], also [], secret false;
    CreateGrant = "create_grant", since 5, Change, needs [CreateGrant], as [], also [], secret false;
    ListGrants = "list_grants", since 5, Read, needs [ListGrants], as [], also [], secret false;
    ShowGrant = "show_grant", since 5, Read, needs [ListGrants], as [], also [], secret false;
    FindGrants = "find_grants", since 5, Read, needs [], as [], also [], secret false;
    RevokeGrant = "revoke_grant", since 5, Change, needs [RevokeGrant], as [], also [], secret false;
    RetireGrant = "retire_grant", since 5, Change, needs [], as [], also [], secret false;
    CreateUnnamedKey = "create_unnamed_key", since 5, Change, needs [CreateKey], as [CreateKey], also [], secret false;
    PutPolicyDocument = "put_policy_document", since 5, Change, needs [PutPolicy], as [PutPolicy], also [], secret false;
    ShowPolicyDocument = "show_policy_document", since 5, Read, needs [ShowKey], as [], also [], secret false;
    DeleteKeyMaterial = "delete_key_material", since 5, Change, needs [ScheduleVersionDestruction], as [], also [], secret false;
    ReleaseKeyName = "release_key_name", since 6, Change, needs [ScheduleKeyDestruction], as [], also [], secret false;
    RestoreKeyName = "restore_key_name", since 6, Change, needs [CancelKeyDestruction], as [], also [], secret false;
    DeleteTransitKey = "delete_transit_key", since 6, Change, needs [ScheduleKeyDestruction], as [ScheduleKeyDestruction], also [], secret false;
    CreateSessionAccessKey = "create_session_access_key", since 6, Change, needs [], as [CreateAccessKey], also [], secret true;
    ShowDigest = "show_digest", since 6, CryptoOperation, needs [ExportKey], as [], also [], secret true;
    PromoteNode = "promote_node", since 6, Change, needs [ApproveJoin], as [], also [], secret false;
    DemoteNode = "demote_node", since 6, Change, needs [RemoveNode], as [], also [], secret false;
    RecordDrill = "record_drill", since 6, Change, needs [MakeBackup], as [], also [], secret false;
    ListSuspendedCredentials = "list_suspended_credentials", since 6, Read, needs [ListBindings], as [], also [], secret false;
    ResumeCredentials = "resume_credentials", since 6, Change, needs [ResumeCredentials], as [], also [ReleaseMaterial], secret false;
    ListAccessTombstones = "list_access_tombstones", since 6, Read, needs [ListTombstones], as [], also [], secret false;
    PurgeCopies = "purge_copies", since 6, Change, needs [MakeSnapshot], as [], also [], secret false;
    CertifyDestruction = "certify_destruction", since 6, Local, needs [MakeReport], as [], also [], secret false;
    WhoCould = "who_could", since 6, Local, needs [WhoCan], as [], also [], secret false;
    CreateCa = "create_ca", since 6, Change, needs [CreateKey], as [], also [Sign], secret false;
    ListCas = "list_cas", since 6, Read, needs [ListKeys], as [], also [], secret false;
    ShowCertificateAuthority = "show_certificate_authority", since 6, Read, needs [ShowKey], as [], also [], secret false;
    ShowCaCsr = "show_ca_csr", since 6, Read, needs [ShowKey], as [], also [], secret false;
    SetCaCertificate = "set_ca_certificate", since 6, Change, needs [StoreCertificate], as [], also [], secret false;
    RollOverCa = "roll_over_ca", since 6, Change, needs [RotateKey], as [], also [Sign], secret false;
    ShowCaCertificate = "show_ca_certificate", since 6, Public, needs [], as [], also [], secret false;
    ShowCrl = "show_crl", since 6, Public, needs [], as [], also [], secret false;
    PutProfile = "put_profile", since 6, Change, needs [PutPolicy], as [], also [], secret false;
    ListProfiles = "list_profiles", since 6, Read, needs [ShowKey], as [], also [], secret false;
    ShowProfile = "show_profile", since 6, Read, needs [ShowKey], as [], also [], secret false;
    DeleteProfile = "delete_profile", since 6, Change, needs [DeleteBinding], as [], also [], secret false;
    IssueCertificate = "issue_certificate", since 6, CryptoOperation, needs [], as [], also [Sign], secret false;
    RevokeIssued = "revoke_issued", since 6, Change, needs [RevokeIssued], as [], also [], secret false;
    CreateAcmeBinding = "create_acme_binding", since 6, Change, needs [PutPolicy], as [], also [], secret true;
    ListAcmeBindings = "list_acme_bindings", since 6, Read, needs [ListMachines], as [], also [], secret false;
    DeleteAcmeBinding = "delete_acme_binding", since 6, Change, needs [RevokeMachine], as [], also [], secret false;
    ReadAcme = "read_acme", since 6, Read, needs [], as [], also [], secret false;
    ChangeAcmeAccount = "change_acme_account", since 6, Change, needs [], as [], also [], secret false;
    CreateAcmeOrder = "create_acme_order", since 6, Change, needs [], as [], also [], secret false;
    FinalizeAcmeOrder = "finalize_acme_order", since 6, Change, needs [], as [IssueCertificate], also [Sign], secret false;
    RevokeThroughAcme = "revoke_through_acme", since 6, Change, needs [], as [RevokeIssued], also [], secret false;
    XksMetadata = "xks_metadata", since 6, Read, needs [ShowKey], as [ShowKey], also [], secret false;
    XksEncrypt = "xks_encrypt", since 6, CryptoOperation, needs [Encrypt], as [Encrypt], also [], secret false;
    XksDecrypt = "xks_decrypt", since 6, CryptoOperation, needs [Decrypt], as [Decrypt], also [], secret true;
}
