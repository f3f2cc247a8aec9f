//! The `Change` enum, which has one variant for each entity in the state.

use model_types::Scope;

use super::receipt::Receipt;
use super::reject::Reject;
use super::typed_change::TypedChange;
use crate::audit::AuditChange;

macro_rules! nouns {
    ($($noun:ident($group:ident),)+) => {
        /// A self-contained state change. The proposer has chosen all ids, times and wrapped bytes,
        /// so applying it needs no clock, randomness or HSM.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Change {
            $($noun(crate::$group),)+
        }

        impl Change {
            /// Returns the version of the replicated state's format that introduced this change.
            /// The cluster must be upgraded to at least that version before the change is accepted.
            pub fn format(&self) -> u16 {
                match self {
                    $(Self::$noun(change) => change.format(),)+
                }
            }

            /// Whether this change is still accepted when the disk is nearly full, using space
            /// reserved for that case.
            ///
            /// Such changes include revocations, pruning the audit log, state format upgrades,
            /// scheduling or cancelling a key's destruction (whose waiting period keeps running),
            /// and the changes needed to replace the full node. Re-wrapping keys is not urgent.
            pub fn may_use_reserve(&self) -> bool {
                match self {
                    $(Self::$noun(change) => change.may_use_reserve(),)+
                }
            }

            /// Whether this change stores text supplied by a client. If so, the state machine
            /// checks that the records it writes stay within the size limit.
            pub(crate) fn stores_caller_text(&self) -> bool {
                match self {
                    $(Self::$noun(change) => change.stores_caller_text(),)+
                }
            }

            /// Returns the caller's texts in this change. The audit leaf stores only their HMACs.
            pub fn sensitive_fields(&self) -> crate::SensitiveFields<'_> {
                let mut fields = match self {
                    $(Self::$noun(change) => change.sensitive_fields(),)+
                };
                fields.retain(|(_, text)| !text.is_empty());
                fields
            }
        }

        $(
            impl From<crate::$group> for Change {
                fn from(change: crate::$group) -> Self {
                    Self::$noun(change)
                }
            }
        )+
    };
}

impl Change {
    /// Rejects the change if the cluster's state format, `current`, is too old for it. The leader
    /// must also check this before proposing, because a replica on an older release would handle
    /// the Raft entry differently from the others.
    pub fn check_format(&self, current: u16) -> Result<(), Reject> {
        let needed = self.format();
        if current < needed { Err(Reject::NeedsFormat { needed, current }) } else { Ok(()) }
    }

    /// Whether this change is frequent background work for which `apply` writes no generic audit
    /// leaf. Its handler may still write leaves, for example one per cryptographic operation. Never
    /// alter the answer for an existing change type: replicas on different releases would then
    /// write different audit logs.
    pub fn is_routine(&self) -> bool {
        matches!(
            self,
            Self::Cluster(crate::ClusterChange::Tick(_))
                | Self::Kek(crate::KekChange::Rewrap(_))
                | Self::Use(_)
                | Self::Backup(crate::BackupChange::RecordBackupProgress(_))
                | Self::Access(crate::AccessChange::NoteGroups(_))
                | Self::Member(crate::MemberChange::RecordStandbyProgress(_))
                | Self::Namespace(crate::NamespaceChange::CountKeys(_))
                | Self::Sink(crate::SinkChange::MoveSinks(_))
                | Self::Witness(crate::WitnessChange::KeepCosignature(_))
                | Self::Audit(
                    AuditChange::SealHead(_) | AuditChange::Cosign(_) | AuditChange::Tally(_)
                )
        ) || matches!(self, Self::Issuer(crate::IssuerChange::NoteKeys(it)) if it.keys.is_none())
    }

    /// Whether this change only writes audit records and usage counts for requests.
    pub fn is_audit_only(&self) -> bool {
        matches!(self, Self::Use(_) | Self::Audit(AuditChange::Tally(_)))
    }

    /// Returns the scope (the cluster, a namespace or a key) on which the caller needs permission
    /// to make this change, or `None` if the change does not specify one.
    pub fn scope(&self) -> Option<Scope> {
        if let Self::Key(change) = self {
            let (namespace, name, _) = change.affected_key();
            return Some(Scope::Key(namespace.clone(), name.clone()));
        }
        if let Self::Policy(change) = self { Some(change.scope_and_id().0.clone()) } else { None }
    }

    /// Returns the state format that this change activates, if it is a format upgrade.
    pub fn switches_to(&self) -> Option<u16> {
        if let Self::Cluster(crate::ClusterChange::SwitchFormat(switch)) = self {
            return Some(switch.to);
        }
        None
    }
}

impl TypedChange for Change {
    type Group = Self;
    type Receipt = Receipt;
}

nouns! {
    Key(KeyChange),
    Kek(KekChange),
    Member(MemberChange),
    Join(JoinChange),
    Kit(KitChange),
    ClusterCa(ClusterCaChange),
    Access(AccessChange),
    Exposure(ExposureChange),
    Succession(SuccessionChange),
    Cluster(ClusterChange),
    Audit(AuditChange),
    Use(UseChange),
    Sink(SinkChange),
    Witness(WitnessChange),
    Namespace(NamespaceChange),
    Policy(PolicyChange),
    Issuer(IssuerChange),
    Approval(ApprovalChange),
    Backup(BackupChange),
    Ca(CaChange),
    CaAccess(CaAccessChange),
    Acme(AcmeChange),
}
