//! What policies learn about requests that create keys or give roles.

use access_service::messages::CreateToken;
use key_service::NewKey;
use model_types::TokenRole;
use pipeline::{About, Place};

pub(super) fn creation_attributes(new: &NewKey) -> About {
    About {
        making: Some((new.algorithm, new.purpose, new.traits.export)),
        ..About::from(&new.name)
    }
}

pub(super) fn grant_attributes(place: Place, roles: &[TokenRole]) -> About {
    About { giving: roles.iter().copied().collect(), ..place.into() }
}

/// A token with roles of the cluster alone is no business of `default`, which may be frozen.
pub(super) fn token_scope(new: &CreateToken, is_confined: bool) -> Place {
    let is_wide = |role: &TokenRole| model::usual_scope(*role) == model_types::Scope::Cluster;
    let is_of_cluster = !is_confined && !new.roles.is_empty() && new.roles.iter().all(is_wide);
    if is_of_cluster { Place::Cluster } else { Place::Namespace }
}
