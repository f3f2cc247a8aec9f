//! Rights (permissions): the actions that policies refer to, their groups, and the roles that
//! include them.
//!
//! A right is named after the route that requires it. The `policy` crate has the same table as a
//! Cedar schema, and a test there compares the two.

use crate::{Effect, TokenRole, words};

words! {
    /// A group of related permissions, which policies can refer to as one action.
    RightGroup {
        UseKeys = "use_keys",
        DelegateKeys = "delegate_keys",
        ExportKeys = "export_keys",
        ManageKeys = "manage_keys",
        RevokeKeys = "revoke_keys",
        ReadKeys = "read_keys",
        ManageAccess = "manage_access",
        RevokeAccess = "revoke_access",
        ReadAccess = "read_access",
        ApproveChanges = "approve_changes",
        RunCluster = "run_cluster",
        ReadCluster = "read_cluster",
        ReadAuditLog = "read_audit_log",
        ManageAudit = "manage_audit",
    }
}

/// The levels of the resource hierarchy, from widest to narrowest.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum ScopeLevel {
    Cluster,
    Namespace,
    Key,
}

macro_rules! rights {
    ($(
        $($group:ident)&+ on $($level:ident)|+:
        $($right:ident = $word:literal [$($effect:ident),*]),+;
    )+) => {
        words! {
            /// A permission that a role or policy can grant.
            Right { $($($right = $word,)+)+ }
        }

        impl Right {
            /// Returns the action groups that contain this permission.
            pub const fn groups(self) -> &'static [RightGroup] {
                match self {
                    $($(Self::$right)|+ => &[$(RightGroup::$group),+],)+
                }
            }

            /// The effects of every request that uses this permission.
            pub const fn effects(self) -> &'static [Effect] {
                match self {
                    $($(Self::$right => &[$(Effect::$effect),*],)+)+
                }
            }

            /// The kinds of resource that this permission applies to.
            pub const fn levels(self) -> &'static [ScopeLevel] {
                match self {
                    $($(Self::$right)|+ => &[$(ScopeLevel::$level),+],)+
                }
            }
        }
    };
}

// The brackets list the effects of every request that uses the permission. A policy that permits an
// `any_*` group permits the rights with its effect, so a released right must not gain such an effect.
rights! {
    UseKeys on Key:
        Encrypt = "encrypt" [Encrypt], Decrypt = "decrypt" [Decrypt],
        ReencryptFrom = "reencrypt_from" [Decrypt], ReencryptTo = "reencrypt_to" [Encrypt],
        MakeDataKey = "make_data_key" [Encrypt, ReturnSecret],
        MakeDataKeyPair = "make_data_key_pair" [Encrypt, ReturnSecret], Sign = "sign" [Sign],
        Verify = "verify" [], Mac = "mac" [], VerifyMac = "verify_mac" [],
        Agree = "agree" [ReturnSecret], Encapsulate = "encapsulate" [ReturnSecret],
        Decapsulate = "decapsulate" [ReturnSecret], Derive = "derive" [ReturnSecret],
        Wrap = "wrap" [Encrypt], Unwrap = "unwrap" [Decrypt], MakeCsr = "make_csr" [Sign],
        SignCertificate = "sign_certificate" [Sign];
    UseKeys on Namespace:
        Hash = "hash" [];
    UseKeys & ManageKeys on Namespace:
        DrawRandom = "draw_random" [];
    DelegateKeys on Key:
        CreateGrant = "create_grant" [WidenAccess];
    ExportKeys on Key:
        ExportKey = "export_key" [ReleaseMaterial], BackUpKey = "back_up_key" [ReleaseMaterial];
    ManageKeys on Key:
        ImportKey = "import_key" [Import], ImportParameters = "import_parameters" [],
        UpdateKey = "update_key" [], RotateKey = "rotate_key" [Rotate],
        EnableKey = "enable_key" [Enable],
        ScheduleKeyDestruction = "schedule_key_destruction" [Destroy],
        EnableVersion = "enable_version" [Enable],
        ScheduleVersionDestruction = "schedule_version_destruction" [Destroy],
        ActivateKey = "activate_key" [Activate], ActivateVersion = "activate_version" [Activate],
        SetPrimary = "set_primary" [Rotate], StoreCertificate = "store_certificate" [];
    ManageKeys on Namespace:
        CreateKey = "create_key" [], RestoreKey = "restore_key" [Import];
    RevokeKeys on Key:
        DisableKey = "disable_key" [Disable],
        CancelKeyDestruction = "cancel_key_destruction" [CancelDestruction],
        DisableVersion = "disable_version" [Disable],
        CancelVersionDestruction = "cancel_version_destruction" [CancelDestruction],
        SuspendKey = "suspend_key" [Suspend], SuspendVersion = "suspend_version" [Suspend],
        DeactivateKey = "deactivate_key" [Deactivate],
        DeactivateVersion = "deactivate_version" [Deactivate],
        CompromiseKey = "compromise_key" [Compromise],
        CompromiseVersion = "compromise_version" [Compromise],
        RevokeIssued = "revoke_issued" [];
    RevokeKeys & RevokeAccess on Key:
        RevokeGrant = "revoke_grant" [];
    ReadKeys on Key:
        ShowKey = "show_key" [], ListVersions = "list_versions" [],
        ShowPublicKey = "show_public_key" [], ListCertificates = "list_certificates" [],
        ListGrants = "list_grants" [];
    ReadKeys on Namespace:
        ListKeys = "list_keys" [], ShowBackupRecipient = "show_backup_recipient" [];
    ManageAccess on Cluster | Namespace | Key:
        CreateToken = "create_token" [AssignRole, WidenAccess],
        CreateBinding = "create_binding" [AssignRole, WidenAccess],
        CreateMachine = "create_machine" [],
        CreateMachineSecret = "create_machine_secret" [WidenAccess],
        PutPolicy = "put_policy" [WidenAccess], UpdateNamespace = "update_namespace" [],
        ThawNamespace = "thaw_namespace" [], PutApprovalRule = "put_approval_rule" [],
        DeleteApprovalRule = "delete_approval_rule" [],
        DeletePolicy = "delete_policy" [WidenAccess],
        RegisterCertificate = "register_certificate" [WidenAccess],
        CreateAccessKey = "create_access_key" [WidenAccess];
    ManageAccess on Cluster:
        CreateNamespace = "create_namespace" [], DeleteNamespace = "delete_namespace" [],
        PutIssuer = "put_issuer" [WidenAccess], DeleteIssuer = "delete_issuer" [],
        RefreshIssuer = "refresh_issuer" [],
        ResumeCredentials = "resume_credentials" [WidenAccess];
    RevokeAccess on Cluster | Namespace:
        RevokeToken = "revoke_token" [], DeleteBinding = "delete_binding" [],
        RevokeMachine = "revoke_machine" [], RevokePrincipal = "revoke_principal" [],
        FreezeNamespace = "freeze_namespace" [];
    RevokeAccess on Cluster:
        RefuseCredential = "refuse_credential" [];
    ReadAccess on Cluster | Namespace | Key:
        ListTokens = "list_tokens" [], ListBindings = "list_bindings" [],
        ListMachines = "list_machines" [], ListPolicies = "list_policies" [],
        ShowPolicy = "show_policy" [], TestPolicy = "test_policy" [], Explain = "explain" [],
        WhoCan = "who_can" [], ShowNamespace = "show_namespace" [],
        ListNamespaces = "list_namespaces" [], ListApprovalRules = "list_approval_rules" [],
        ListIssuers = "list_issuers" [];
    ApproveChanges on Cluster | Namespace:
        Approve = "approve" [], Reject = "reject" [], ListApprovals = "list_approvals" [],
        ShowApproval = "show_approval" [], CancelApproval = "cancel_approval" [];
    ReadCluster on Cluster:
        ShowCluster = "show_cluster" [], ListJoins = "list_joins" [],
        ListJoinTokens = "list_join_tokens" [], ListExposedVersions = "list_exposed_versions" [],
        ShowClusterCa = "show_ca" [], ShowOperators = "show_operators" [],
        ListTombstones = "list_tombstones" [], ShowSettings = "show_settings" [];
    RunCluster on Cluster:
        CreateJoinToken = "create_join_token" [], RevokeJoinToken = "revoke_join_token" [],
        GrantJoins = "grant_joins" [], ApproveJoin = "approve_join" [],
        RemoveNode = "remove_node" [], CordonNode = "cordon_node" [],
        UncordonNode = "uncordon_node" [], TransferLeader = "transfer_leader" [],
        RotateKek = "rotate_kek" [], RotateClusterCa = "rotate_ca" [], DropFormerClusterCa = "drop_former_ca" [],
        RotateOperators = "rotate_operators" [], MakeSnapshot = "make_snapshot" [],
        MakeBackup = "make_backup" [], UpdateSettings = "update_settings" [],
        PinRecoveryKit = "pin_recovery_kit" [], ListRecoveryKits = "list_recovery_kits" [],
        DropRecoveryKit = "drop_recovery_kit" [];
    ReadAuditLog on Cluster | Namespace:
        ReadAudit = "read_audit" [], ExportAudit = "export_audit" [], MakeReport = "make_report" [];
    ReadAuditLog on Cluster:
        TagText = "tag_text" [];
    ManageAudit on Cluster:
        PutAuditSink = "put_audit_sink" [], DeleteAuditSink = "delete_audit_sink" [],
        ListAuditSinks = "list_audit_sinks" [], ListAuditWitnesses = "list_audit_witnesses" [],
        UpdateAuditWitnesses = "update_audit_witnesses" [], PruneAudit = "prune_audit" [];
}

impl Right {
    /// The permissions for an action on one key.
    pub fn on_keys() -> impl Iterator<Item = Self> {
        let own = Self::ALL.iter().copied().filter(|right| right.levels() == [ScopeLevel::Key]);
        own.chain([Self::PutPolicy, Self::DeletePolicy])
    }

    pub fn is_in(self, groups: &[RightGroup]) -> bool {
        self.groups().iter().any(|group| groups.contains(group))
    }

    pub fn has_effect(self, effect: Effect) -> bool {
        self.effects().contains(&effect)
    }

    /// Whether this permission manages, revokes or reads access control data.
    pub fn is_access_control(self) -> bool {
        self.is_in(&[RightGroup::ManageAccess, RightGroup::RevokeAccess, RightGroup::ReadAccess])
    }

    /// Whether this permission is in the `revoke_keys` or `revoke_access` group.
    pub fn revokes(self) -> bool {
        self.is_in(&[RightGroup::RevokeKeys, RightGroup::RevokeAccess])
    }

    /// Whether this permission is in one of the read-only groups.
    pub fn reads(self) -> bool {
        use RightGroup::{ReadAccess, ReadAuditLog, ReadCluster, ReadKeys};
        self.is_in(&[ReadKeys, ReadAccess, ReadCluster, ReadAuditLog])
    }

    /// Whether this permission ignores a key's `policy_only` flag. Normally only policies attached
    /// to such a key grant access to it; an exempt permission can also come from roles, or from
    /// namespace or cluster policies.
    pub fn is_exempt_from_policy_only(self) -> bool {
        self.is_access_control() || self.is_in(&[RightGroup::RevokeKeys, RightGroup::ReadKeys])
    }

    /// Whether this permission can still be used in a frozen namespace, where cryptographic
    /// operations and most changes are blocked.
    pub fn is_allowed_when_frozen(self) -> bool {
        self.reads() || self.revokes() || matches!(self, Self::ThawNamespace | Self::DeletePolicy)
    }

    /// Whether this permission is always checked at cluster scope, regardless of the request's
    /// namespace.
    pub fn is_cluster_scoped(self) -> bool {
        self.levels() == [ScopeLevel::Cluster]
            // These permissions must be held cluster-wide. Otherwise a tenant could unfreeze its
            // own namespace, or read or revoke resources that all tenants share.
            || matches!(self, Self::ThawNamespace | Self::RevokePrincipal | Self::ListIssuers | Self::ExportAudit)
    }

    /// The built-in roles that include this permission.
    pub fn roles(self) -> impl Iterator<Item = TokenRole> {
        TokenRole::ALL.iter().copied().filter(move |role| role.has(self))
    }
}

impl TokenRole {
    /// Whether this built-in role includes the permission.
    pub fn has(self, right: Right) -> bool {
        use RightGroup as Group;
        let (groups, extra_rights): (&[Group], &[Right]) = match self {
            Self::Officer => (
                &[Group::ManageKeys, Group::RevokeKeys, Group::ReadKeys, Group::ApproveChanges],
                &[],
            ),
            Self::User => (&[Group::UseKeys, Group::DelegateKeys, Group::ReadKeys], &[]),
            Self::Auditor => (
                &[Group::ReadKeys, Group::ReadAccess, Group::ReadCluster, Group::ReadAuditLog],
                &[Right::ListApprovals, Right::ShowApproval, Right::ListAuditSinks],
            ),
            Self::Operator => (
                &[Group::RunCluster, Group::ReadCluster, Group::ManageAudit, Group::ApproveChanges],
                &[
                    Right::CreateToken,
                    Right::RevokeToken,
                    Right::ListTokens,
                    Right::RegisterCertificate,
                    Right::CreateAccessKey,
                ],
            ),
            Self::Admin => (
                &[
                    Group::ManageAccess,
                    Group::RevokeAccess,
                    Group::ReadAccess,
                    Group::ApproveChanges,
                ],
                &[],
            ),
        };
        right.is_in(groups) || extra_rights.contains(&right)
    }
}
