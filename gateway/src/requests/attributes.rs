//! The attributes that access policies see for requests that create keys or grant roles.

use access_service::messages::CreateToken;
use key_service::NewKey;
use model_types::TokenRole;
use pipeline::{RequestAttributes, RequestTarget};

pub(super) fn creation_attributes(new: &NewKey) -> RequestAttributes {
    RequestAttributes {
        making: Some((new.algorithm, new.purpose, new.traits.export)),
        ..RequestAttributes::from(&new.name)
    }
}

pub(super) fn grant_attributes(target: RequestTarget, roles: &[TokenRole]) -> RequestAttributes {
    RequestAttributes { giving: roles.iter().copied().collect(), ..target.into() }
}

/// Returns whether permission to create this bearer token is checked on the namespace or on the
/// cluster. A token with only cluster-wide roles is checked on the cluster, so that it can be
/// created even while the `default` namespace is frozen against changes.
pub(super) fn token_scope(new: &CreateToken, is_confined: bool) -> RequestTarget {
    let is_cluster_role =
        |role: &TokenRole| model::default_scope(*role) == model_types::Scope::Cluster;
    let is_cluster_scoped =
        !is_confined && !new.roles.is_empty() && new.roles.iter().all(is_cluster_role);
    if is_cluster_scoped { RequestTarget::Cluster } else { RequestTarget::Namespace }
}
