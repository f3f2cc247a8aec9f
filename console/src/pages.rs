//! One module for each page. A page calls the API, and renders the responses.

pub(crate) mod access;
mod access_scope;
pub(crate) mod approvals;
mod attention;
pub(crate) mod audit;
pub(crate) mod cluster;
pub(crate) mod edit_key;
pub(crate) mod explain;
pub(crate) mod grants;
pub(crate) mod key;
pub(crate) mod key_actions;
pub(crate) mod keys;
pub(crate) mod new_binding;
pub(crate) mod new_key;
pub(crate) mod new_token;
pub(crate) mod oidc;
pub(crate) mod overview;
pub(crate) mod past_access;
pub(crate) mod policies;
pub(crate) mod principal;
pub(crate) mod record;
pub(crate) mod report;
pub(crate) mod sign_in;
pub(crate) mod try_key;
