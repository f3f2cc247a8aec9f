//! The kinds of object that files can declare, with their fields and routes.

use std::fmt;

use model_types::{CA_KEY_PREFIX, Namespace};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// A kind of object. Objects are created in this order, so each kind may depend only on earlier ones.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Kind {
    Settings,
    Namespace,
    Machine,
    Sink,
    Issuer,
    Key,
    Ca,
    Alias,
    Policy,
    Binding,
    Profile,
    ApprovalRule,
}

/// What files can say about one kind. A list of fields has top-level names and paths, separated by spaces.
#[derive(Debug)]
pub(super) struct Schema {
    /// The name of the kind in files.
    pub(super) section: &'static str,
    /// The last part of the route that lists the kind.
    route: &'static str,
    /// The member of the list response that has the objects.
    pub(super) list_member: &'static str,
    /// The field with the object's name, in requests and responses.
    pub(super) name_field: Option<&'static str>,
    /// The fields that a file can manage.
    pub(super) fields: &'static str,
    /// The fields that a new object must have. A path is required only if its table is present.
    pub(super) required: &'static str,
    /// The fields that `"none"` or `null` removes.
    pub(super) removable: &'static str,
    /// The fields that cannot change once the object exists.
    pub(super) immutable: &'static str,
    /// The fields that the API never returns.
    pub(super) write_only: &'static str,
    /// The fields that can be given as `FIELD_file`, with the path of a file.
    pub(super) from_file: &'static str,
}

const NO_FIELDS: Schema = Schema {
    section: "",
    route: "",
    list_member: "",
    name_field: Some("name"),
    fields: "",
    required: "",
    removable: "",
    immutable: "",
    write_only: "",
    from_file: "",
};

/// The fields of a sink that must be in files of their own.
pub(super) const SECRET_FIELDS: &str = "options.secret options.authorization";
/// The fields of a key that the API accepts only in an update.
pub(super) const KEY_UPDATE_FIELDS: &str =
    "policy_only decrypt_from protect_from material_expires_at";

/// Whether a list of fields has `path`, or the table that contains it.
pub(super) fn includes(list: &str, path: &str) -> bool {
    list.split(' ').any(|field| field == path || field == super::fields::top_level(path))
}

impl Kind {
    pub(super) const ALL: [Self; 12] = [
        Self::Settings,
        Self::Namespace,
        Self::Machine,
        Self::Sink,
        Self::Issuer,
        Self::Key,
        Self::Ca,
        Self::Alias,
        Self::Policy,
        Self::Binding,
        Self::Profile,
        Self::ApprovalRule,
    ];

    pub(super) fn schema(self) -> &'static Schema {
        match self {
            Self::Sink => &Schema {
                section: "sink",
                route: "audit/sinks",
                list_member: "sinks",
                name_field: Some("id"),
                fields: "kind options transport filter position",
                required: "kind",
                removable: "filter options.ca",
                immutable: "kind",
                write_only: "position",
                from_file: "options.url options.ca options.secret options.authorization",
            },
            Self::Settings => &Schema {
                section: "settings",
                route: "cluster/settings",
                name_field: None,
                fields: "min_destruction_after destruction_after destruction_unused_for \
                         min_rotation_period \
                         idempotency_window kek_rotation_period kek_wraps_max rewrap_rate \
                         certificate_names audit draft_algorithms serve_on plaintext_export kmip \
                         preferred_zone backup_before_use minting development",
                removable: "destruction_unused_for",
                ..NO_FIELDS
            },
            Self::Namespace => &Schema {
                section: "namespace",
                route: "namespaces",
                list_member: "namespaces",
                fields: "labels quotas",
                removable: "quotas",
                ..NO_FIELDS
            },
            Self::Machine => &Schema {
                section: "machine",
                route: "machines",
                list_member: "machines",
                fields: "session_ttl source",
                immutable: "session_ttl source",
                ..NO_FIELDS
            },
            Self::Issuer => &Schema {
                section: "issuer",
                route: "issuers",
                list_member: "issuers",
                fields: "kind url jwks_url audiences keys refresh stale_for max_age algorithms \
                         subject groups mfa roots_pem trust_domain ca_pem review login options",
                required: "kind login.client_id",
                removable: "jwks_url keys groups mfa trust_domain ca_pem login options.client_secret",
                immutable: "kind",
                from_file: "keys roots_pem ca_pem options.client_secret",
                ..NO_FIELDS
            },
            Self::Key => &Schema {
                section: "key",
                route: "keys",
                list_member: "keys",
                fields: "algorithm purpose description labels rotation deletion_protection \
                         protection export exportable origin derivation activate_at deactivate_at \
                         expires_at limits destruction_unused_for policy_only decrypt_from \
                         protect_from material_expires_at",
                required: "rotation.period",
                removable: "rotation limits deactivate_at expires_at material_expires_at \
                            destruction_unused_for",
                immutable: "algorithm purpose protection export exportable origin derivation",
                ..NO_FIELDS
            },
            Self::Ca => &Schema {
                section: "ca",
                route: "cas",
                list_member: "cas",
                fields: "subject algorithm ttl parent external",
                required: "subject",
                immutable: "subject algorithm parent external",
                write_only: "ttl",
                ..NO_FIELDS
            },
            Self::Alias => &Schema {
                section: "alias",
                route: "aliases",
                list_member: "aliases",
                fields: "key",
                required: "key",
                ..NO_FIELDS
            },
            Self::Policy => &Schema {
                section: "policy",
                route: "policies",
                list_member: "policies",
                name_field: Some("id"),
                fields: "text description",
                required: "text",
                from_file: "text",
                ..NO_FIELDS
            },
            Self::Binding => &Schema {
                section: "binding",
                route: "bindings",
                list_member: "bindings",
                name_field: None,
                fields: "subject role",
                required: "subject role",
                ..NO_FIELDS
            },
            Self::Profile => &Schema {
                section: "profile",
                route: "profiles",
                list_member: "profiles",
                fields: "requesters dns_names ip_ranges uris wildcards usages max_ttl subject",
                required: "usages max_ttl",
                ..NO_FIELDS
            },
            Self::ApprovalRule => &Schema {
                section: "approval_rule",
                route: "approval-rules",
                list_member: "approval_rules",
                name_field: Some("id"),
                fields: "operations approvals from expires_after exempt",
                required: "operations approvals",
                removable: "from",
                ..NO_FIELDS
            },
        }
    }

    /// Whether objects of this kind always belong to the cluster.
    pub(super) fn is_cluster_wide(self) -> bool {
        matches!(self, Self::Sink | Self::Settings | Self::Namespace | Self::Issuer)
    }

    /// Whether objects of this kind belong either to a namespace or to the cluster.
    pub(super) fn has_scope(self) -> bool {
        matches!(self, Self::Policy | Self::Binding | Self::ApprovalRule)
    }

    /// Whether the API creates and replaces the whole object with `PUT`.
    pub(super) fn is_replaced(self) -> bool {
        matches!(
            self,
            Self::Issuer | Self::Alias | Self::Policy | Self::Profile | Self::ApprovalRule
        )
    }

    /// The kind to which objects of this kind can be attached.
    pub(super) fn parent(self) -> Option<Self> {
        (self == Self::Policy).then_some(Self::Key).or((self == Self::Profile).then_some(Self::Ca))
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.schema().section)
    }
}

/// The objects of one kind that one route lists.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Collection {
    pub(super) kind: Kind,
    /// `None` stands for the cluster.
    pub(super) namespace: Option<String>,
    /// The key of a policy, or the CA of a profile.
    pub(super) parent: Option<String>,
}

impl Collection {
    pub(super) fn new(kind: Kind, namespace: Option<&str>) -> Self {
        Self { kind, namespace: namespace.map(str::to_owned), parent: None }
    }

    pub(super) fn object(self, name: &str) -> ObjectId {
        ObjectId { collection: self, name: name.to_owned() }
    }

    /// The namespace in which unqualified names of machines and keys are looked up.
    pub(super) fn home(&self) -> &str {
        self.namespace.as_deref().unwrap_or(Namespace::DEFAULT)
    }

    /// The key or CA to which the objects are attached.
    pub(super) fn parent_id(&self) -> Option<ObjectId> {
        let parents = Self::new(self.kind.parent()?, self.namespace.as_deref());
        Some(parents.object(self.parent.as_ref()?))
    }

    pub(super) fn path(&self) -> String {
        let owner = match (self.parent_id(), &self.namespace) {
            (Some(parent), _) => parent.path(),
            (None, Some(namespace)) => format!("/v1/namespaces/{namespace}"),
            (None, None) if self.kind.has_scope() => "/v1/cluster".to_owned(),
            (None, None) => "/v1".to_owned(),
        };
        format!("{owner}/{}", self.kind.schema().route)
    }
}

/// Identifies an object by names only. The name of a binding is its role and its subject.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct ObjectId {
    pub(super) collection: Collection,
    pub(super) name: String,
}

impl ObjectId {
    pub(super) fn namespace(name: &str) -> Self {
        Collection::new(Kind::Namespace, None).object(name)
    }

    pub(super) fn kind(&self) -> Kind {
        self.collection.kind
    }

    /// The namespace that the object is in, or that it is.
    pub(super) fn affected_namespace(&self) -> Option<&str> {
        let is_namespace = self.kind() == Kind::Namespace;
        is_namespace.then_some(self.name.as_str()).or(self.collection.namespace.as_deref())
    }

    /// The key of this CA.
    pub(super) fn ca_key(&self) -> Self {
        let keys = Collection { kind: Kind::Key, ..self.collection.clone() };
        keys.object(&format!("{CA_KEY_PREFIX}{}", self.name))
    }

    /// The CA to which a key of this name would belong.
    pub(super) fn owning_ca(&self) -> Option<Self> {
        let name = self.name.strip_prefix(CA_KEY_PREFIX).filter(|_| self.kind() == Kind::Key)?;
        Some(Collection { kind: Kind::Ca, ..self.collection.clone() }.object(name))
    }

    /// The policies of this key, or the profiles of this CA.
    pub(super) fn attached(&self) -> Option<Collection> {
        let kind = Kind::ALL.into_iter().find(|kind| kind.parent() == Some(self.kind()))?;
        Some(Collection { kind, parent: Some(self.name.clone()), ..self.collection.clone() })
    }

    pub(super) fn path(&self) -> String {
        let mut path = self.collection.path();
        if self.kind() != Kind::Settings {
            path.push('/');
            // Aliases and keys can have slashes and other reserved characters in their names.
            path.extend(utf8_percent_encode(&self.name, RESERVED));
        }
        path
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        let name = &self.name;
        match (self.collection.parent_id(), &self.collection.namespace) {
            (Some(parent), _) => write!(f, "{kind} {name} of {parent}"),
            (None, Some(namespace)) if kind == Kind::Binding => {
                write!(f, "{kind} {name} in {namespace}")
            }
            (None, Some(namespace)) => write!(f, "{kind} {namespace}/{name}"),
            (None, None) if kind.has_scope() => write!(f, "{kind} {name} of the cluster"),
            (None, None) if kind == Kind::Settings => write!(f, "{kind}"),
            (None, None) => write!(f, "{kind} {name}"),
        }
    }
}
