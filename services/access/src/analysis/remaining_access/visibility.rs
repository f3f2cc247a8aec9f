//! Decides which credentials and permissions a caller may list and revoke.

use std::collections::BTreeMap;

use model::view;
use model_types::{Namespace, Right, Scope};
use pipeline::{AuthorizationContext, Error};

/// The permissions that a complete search needs, and what each of them lists.
const LISTS: [(Right, &str); 4] = [
    (Right::ListTokens, "tokens"),
    (Right::ListMachines, "machines"),
    (Right::ListBindings, "role bindings"),
    (Right::ListPolicies, "policies"),
];
const OTHER_RIGHTS: [Right; 5] = [
    Right::ListIssuers,
    Right::ListNamespaces,
    Right::RevokeToken,
    Right::RevokeMachine,
    Right::RevokePrincipal,
];
const PLACES_NAMED_MAX: usize = 10;

/// The caller's permissions in the cluster and in each namespace.
pub(super) struct Visibility {
    cluster: Vec<Right>,
    namespaces: BTreeMap<Namespace, Vec<Right>>,
}

impl Visibility {
    pub(super) fn of(authz: &AuthorizationContext<'_>) -> Result<Self, Error> {
        let rights = [&LISTS.map(|(right, _)| right)[..], &OTHER_RIGHTS].concat();
        let cluster = authz.allowed_rights(&Scope::Cluster, rights.iter().copied())?;
        let mut namespaces = authz.namespaces_with(&rights)?;
        // Only a caller who may list the namespaces learns the names of those that are closed to them.
        if cluster.contains(&Right::ListNamespaces) {
            for name in view::namespace_names(authz)? {
                // A deleted namespace keeps its record.
                if authz.load_resource(&Scope::Namespace(name.clone()))?.namespace_exists() {
                    namespaces.entry(name).or_default();
                }
            }
        }
        Ok(Self { cluster, namespaces })
    }

    /// Whether the caller has `right` in a namespace, or in the cluster if `namespace` is `None`.
    pub(super) fn allows(&self, right: Right, namespace: Option<&Namespace>) -> bool {
        let rights = namespace.map_or(Some(&self.cluster), |name| self.namespaces.get(name));
        rights.is_some_and(|rights| rights.contains(&right))
    }

    pub(super) fn sees_anything(&self) -> bool {
        let mut rights = self.namespaces.values().flatten().chain(&self.cluster);
        rights.any(|right| LISTS.iter().any(|(list, _)| list == right))
    }

    /// Describes what the caller may not list. This does not depend on what exists there.
    pub(super) fn unsearched(&self) -> Vec<String> {
        let mut places = BTreeMap::<Vec<&str>, Vec<String>>::new();
        let mut add = |place: String, rights: &[Right]| {
            let missing = LISTS.iter().filter(|(right, _)| !rights.contains(right));
            places.entry(missing.map(|(_, label)| *label).collect()).or_default().push(place);
        };
        add("the cluster scope".to_owned(), &self.cluster);
        for (name, rights) in &self.namespaces {
            add(format!("the namespace {name}"), rights);
        }
        if !self.cluster.contains(&Right::ListNamespaces) {
            add("other namespaces".to_owned(), &self.cluster);
        }
        places.remove(&Vec::new());
        let describe = |(lists, mut places): (Vec<&str>, Vec<String>)| {
            if places.len() > PLACES_NAMED_MAX {
                let more = places.split_off(PLACES_NAMED_MAX - 1).len();
                places.push(format!("{more} more namespaces"));
            }
            format!("{} in {}", enumerate(&lists), enumerate(&places))
        };
        places.into_iter().map(describe).collect()
    }
}

/// Joins words as in "a, b and c".
fn enumerate(words: &[impl std::borrow::Borrow<str>]) -> String {
    match words.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {}", others.join(", "), last.borrow()),
        Some((only, [])) => only.borrow().to_owned(),
        None => String::new(),
    }
}
