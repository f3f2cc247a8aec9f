//! The attributes that access policies see for requests that create keys or grant roles.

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

/// The scope in which creating a token is authorized. A token with only cluster roles uses the
/// cluster scope, so that freezing the `default` namespace does not block it.
pub(super) fn token_scope(new: &CreateToken, is_confined: bool) -> Place {
    let is_wide = |role: &TokenRole| model::usual_scope(*role) == model_types::Scope::Cluster;
    let is_of_cluster = !is_confined && !new.roles.is_empty() && new.roles.iter().all(is_wide);
    if is_of_cluster { Place::Cluster } else { Place::Namespace }
}
