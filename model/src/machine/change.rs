//! All changes there are: one line for each noun.

use model_types::Scope;

use super::asks::Asks;
use super::receipt::Receipt;
use super::reject::Reject;
use crate::trail::AuditChange;

macro_rules! nouns {
    ($($noun:ident($group:ident),)+) => {
        /// A change, complete in itself: ids, times and wrapped bytes were chosen by the proposer, so that
        /// applying it needs no clock, no randomness and no HSM.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Change {
            $($noun(crate::$group),)+
        }

        impl Change {
            /// The oldest format of the state in which it may be applied.
            pub fn format(&self) -> u16 {
                match self {
                    $(Self::$noun(change) => change.format(),)+
                }
            }

            /// Whether it is still taken in while the disk is nearly full, on what is held back for it.
            ///
            /// That is what takes something away or calls its taking away off, while time goes on and
            /// destroys what is due; and what is needed to bring another node into the place of the one
            /// whose disk is full. Re-wrapping everything can wait.
            pub fn may_use_reserve(&self) -> bool {
                match self {
                    $(Self::$noun(change) => change.may_use_reserve(),)+
                }
            }

            /// Whether it brings text of its proposer into the state, so that its size must be bounded.
            pub(crate) fn brings_text(&self) -> bool {
                match self {
                    $(Self::$noun(change) => change.brings_text(),)+
                }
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
    /// Refuses what the format in force does not know yet. Who proposes asks too: a program that is older
    /// than the format would apply it in a way of its own.
    pub fn fits_format(&self, current: u16) -> Result<(), Reject> {
        let needed = self.format();
        if current < needed { Err(Reject::NeedsFormat { needed, current }) } else { Ok(()) }
    }

    /// Whether the cluster makes many of these on its own, which are of no interest one by one. They get no
    /// leaf, so the answer for a stored change must stay.
    pub fn is_routine(&self) -> bool {
        matches!(
            self,
            Self::Cluster(crate::ClusterChange::Tick(_))
                | Self::Kek(crate::KekChange::Rewrap(_))
                | Self::Use(_)
                | Self::Access(crate::AccessChange::NoteGroups(_))
                | Self::Namespace(crate::NamespaceChange::CountKeys(_))
                | Self::Sink(crate::SinkChange::MoveSinks(_))
                | Self::Witness(crate::WitnessChange::KeepCosignature(_))
                | Self::Audit(
                    AuditChange::SealHead(_) | AuditChange::Cosign(_) | AuditChange::Tally(_)
                )
        ) || matches!(self, Self::Issuer(crate::IssuerChange::NoteKeys(it)) if it.keys.is_none())
    }

    /// Whether it only records requests.
    pub fn is_record(&self) -> bool {
        matches!(self, Self::Use(_) | Self::Audit(AuditChange::Tally(_)))
    }

    /// The namespace, key or cluster whose permit it takes, where the change itself names one.
    pub fn scope(&self) -> Option<Scope> {
        if let Self::Key(change) = self {
            let (namespace, name, _) = change.about();
            return Some(Scope::Key(namespace.clone(), name.clone()));
        }
        if let Self::Policy(change) = self { Some(change.about().0.clone()) } else { None }
    }

    /// The format that is in force once this is applied.
    pub fn switches_to(&self) -> Option<u16> {
        if let Self::Cluster(crate::ClusterChange::SwitchFormat(switch)) = self {
            return Some(switch.to);
        }
        None
    }
}

impl Asks for Change {
    type Group = Self;
    type Receipt = Receipt;
}

nouns! {
    Key(KeyChange),
    Kek(KekChange),
    Member(MemberChange),
    Join(JoinChange),
    Kit(KitChange),
    Authority(AuthorityChange),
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
}
