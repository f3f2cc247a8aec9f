//! The names of actions: what a caller may ask for, whatever protocol says it.
//!
//! They are operation ids of the OpenAPI document and part of what an `Idempotency-Key` remembers, so a
//! name is for ever. Commands store the places of the variants: new ones come last.

use crate::words;

words! {
    /// One thing that can be asked of a node.
    Action {
        Live = "live",
        Ready = "ready",
        Settled = "settled",
        Health = "health",
        ShowCluster = "show_cluster",
        CreateJoinToken = "create_join_token",
        ListJoinTokens = "list_join_tokens",
        RevokeJoinToken = "revoke_join_token",
        GrantJoins = "grant_joins",
        ListJoins = "list_joins",
        ApproveJoin = "approve_join",
        RemoveNode = "remove_node",
        ListExposedVersions = "list_exposed_versions",
        CordonNode = "cordon_node",
        UncordonNode = "uncordon_node",
        TransferLeader = "transfer_leader",
        RotateKek = "rotate_kek",
        ShowCa = "show_ca",
        RotateCa = "rotate_ca",
        DropFormerCa = "drop_former_ca",
        ShowOperators = "show_operators",
        RotateOperators = "rotate_operators",
        MakeSnapshot = "make_snapshot",
        MakeBackup = "make_backup",
        ListTombstones = "list_tombstones",
        ShowSettings = "show_settings",
        UpdateSettings = "update_settings",
        ListRecoveryKits = "list_recovery_kits",
        PinRecoveryKit = "pin_recovery_kit",
        DropRecoveryKit = "drop_recovery_kit",
        CreateToken = "create_token",
        ListTokens = "list_tokens",
        RevokeToken = "revoke_token",
        CreateKey = "create_key",
        ListKeys = "list_keys",
        ShowKey = "show_key",
        UpdateKey = "update_key",
        RotateKey = "rotate_key",
        DisableKey = "disable_key",
        EnableKey = "enable_key",
        ScheduleKeyDestruction = "schedule_key_destruction",
        CancelKeyDestruction = "cancel_key_destruction",
        ListVersions = "list_versions",
        DisableVersion = "disable_version",
        EnableVersion = "enable_version",
        ScheduleVersionDestruction = "schedule_version_destruction",
        CancelVersionDestruction = "cancel_version_destruction",
        Encrypt = "encrypt",
        Decrypt = "decrypt",
        DecryptAny = "decrypt_any",
        Reencrypt = "reencrypt",
        MakeDataKey = "make_data_key",
        DrawRandom = "draw_random",
        Openapi = "openapi",
        Authenticate = "authenticate",
        Record = "record",
        ShowAudit = "show_audit",
        SearchAudit = "search_audit",
        ShowAuditEntry = "show_audit_entry",
        ProveAuditEntry = "prove_audit_entry",
        TailAudit = "tail_audit",
        ShowCheckpoint = "show_checkpoint",
        ShowTile = "show_tile",
        ProveConsistency = "prove_consistency",
        ShowAuditSigners = "show_audit_signers",
        TagText = "tag_text",
        ListSeenTokens = "list_seen_tokens",
        CreateSink = "create_audit_sink",
        ListSinks = "list_audit_sinks",
        ShowSink = "show_audit_sink",
        UpdateSink = "update_audit_sink",
        DeleteSink = "delete_audit_sink",
        ListWitnesses = "list_audit_witnesses",
        UpdateWitnesses = "update_audit_witnesses",
        PruneAudit = "prune_audit",
        ActivateKey = "activate_key",
        SuspendKey = "suspend_key",
        DeactivateKey = "deactivate_key",
        CompromiseKey = "compromise_key",
        ActivateVersion = "activate_version",
        SuspendVersion = "suspend_version",
        DeactivateVersion = "deactivate_version",
        CompromiseVersion = "compromise_version",
        SetPrimary = "set_primary",
        ShowPublicKey = "show_public_key",
        Sign = "sign",
        Verify = "verify",
        Mac = "mac",
        VerifyMac = "verify_mac",
        Agree = "agree",
        Encapsulate = "encapsulate",
        Decapsulate = "decapsulate",
        Derive = "derive",
        MakeDataKeyPair = "make_data_key_pair",
        Wrap = "wrap",
        Unwrap = "unwrap",
        Hash = "hash",
        MakeCsr = "make_csr",
        SignCertificate = "sign_certificate",
        StoreCertificate = "store_certificate",
        ListCertificates = "list_certificates",
        ShowJwks = "show_jwks",
        MakeImportParameters = "make_import_parameters",
        ImportKey = "import_key",
        ExportKey = "export_key",
        BackUpKey = "back_up_key",
        RestoreKey = "restore_key",
        ShowBackupRecipient = "show_backup_recipient",
    }
}

impl Action {
    /// Its name in the audit log, which does not tell the two ways to decrypt apart.
    #[expect(clippy::wildcard_enum_match_arm, reason = "all others keep their name")]
    pub const fn recorded(self) -> &'static str {
        match self {
            Self::DecryptAny => Self::Decrypt.as_str(),
            other => other.as_str(),
        }
    }
}

impl From<Action> for &'static str {
    fn from(action: Action) -> Self {
        action.as_str()
    }
}
