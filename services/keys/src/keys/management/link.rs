//! Links private keys that stay in a signing token, as new keys or new versions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use model::{
    KeyTraits, LifecyclePatch, LinkKey, LinkVersion, NewLink, Records, Reject, RotateKey, view,
};
use model_types::{
    Algorithm, Export, Family, KeyId, KeyName, Label, Purpose, Right, Scope, Version,
};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use signing_tokens::{FoundLink, LinkSource, LinkedKey, SigningTokens};
use tokio::time::timeout_at;
use values::KeyProblem;
use wrapping::KeyBinding;

use super::change::target;
use super::create::NewKey;
use crate::keys::{KeyDetails, KeyService, check, load_key};
use crate::problems;

const SCAN_PAGE: usize = 256;

/// A scan for the hashes of the public keys of all private keys. The state lists only those of keys
/// that were added or destroyed in format 7, so one scan in that format finds all others.
pub(crate) type PublicKeyScan = Shared<BoxFuture<'static, Result<Arc<BTreeSet<[u8; 32]>>, Error>>>;

/// The parameters of a linked key to create. The token decides its algorithm.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NewLinkedKey {
    pub name: KeyName,
    pub description: String,
    pub labels: BTreeMap<Label, Label>,
    pub deletion_protection: bool,
    pub life: LifecyclePatch,
    pub source: LinkSource,
}

/// A private key that can be linked.
#[derive(Debug)]
pub struct PreparedLink {
    pub key: LinkedKey,
    pub link: NewLink,
}

impl PreparedLink {
    pub fn algorithm(&self) -> Algorithm {
        self.key.public.algorithm()
    }
}

impl KeyService {
    pub async fn link_key(
        &self,
        request: &mut RequestContext,
        new: &NewLinkedKey,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        check::description(&new.description)?;
        check::labels(new.labels.len())?;
        request.describe_new_key(&new.name, &new.labels);
        // Only an authorized caller may search the token.
        drop(self.requests.decide_change::<ChangeKeys, _>(request, may_create_linked_key).await?);
        let prepared = self.prepare_link(request, &new.name, &new.source).await?;
        let plain = NewKey {
            description: new.description.clone(),
            labels: new.labels.clone(),
            traits: KeyTraits::LINKED,
            deletion_protection: new.deletion_protection,
            life: new.life,
            ..NewKey::plain(new.name.clone(), prepared.algorithm(), Purpose::SignVerify)
        };
        // Policies can limit the algorithms of new keys, and only now is this one known.
        request.attributes.making = Some((plain.algorithm, plain.purpose, Export::None));
        let read = |authz: &AuthorizationContext<'_>| {
            let scope = Scope::Namespace(authz.request().namespace.clone());
            authz.require(Right::CreateKey, &scope, authz.policy_context())?;
            plain.check_settings(authz)?;
            active_epoch(authz)
        };
        let (permit, epoch) = self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let id = self.local.environment().random_key_id()?;
        let mut key = self.build_key(&request.namespace, id, &plain, &epoch, false).await?;
        let binding = self.first_binding(id, &plain);
        key.wrapped = self.unwrapper.wrap_link(&epoch, &binding, &prepared.key.public).await?;
        let change = LinkKey { key, life: new.life, link: prepared.link };
        let proposed = self.requests.propose(request, permit, change).await?;
        self.changed_key(proposed.map_err(|reject| request.handle_rejection(reject))?)
    }

    /// Adds a version to a linked key. It becomes the primary version unless `is_staged`.
    pub async fn link_version(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        source: &LinkSource,
        is_staged: bool,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let read =
            |authz: &AuthorizationContext<'_>| Ok((load_key(authz, name)?, active_epoch(authz)?));
        let (permit, (key, epoch)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let prepared = self.prepare_next_link(request, &key, source).await?;
        let binding = KeyBinding::for_version(self.local.lineage(), &key, key.latest().next());
        let wrapped = self.unwrapper.wrap_link(&epoch, &binding, &prepared.key.public).await?;
        let rotation = RotateKey { target: target(request, name), from: key.latest(), wrapped };
        let change = LinkVersion { rotation, is_staged, link: prepared.link };
        let proposed = self.requests.propose(request, permit, change).await?;
        self.changed_key(proposed.map_err(|reject| request.handle_rejection(reject))?)
    }

    /// Finds the private key for the first version of the key `name`. The request must be authorized.
    pub async fn prepare_link(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        source: &LinkSource,
    ) -> Result<PreparedLink, Error> {
        let found = Box::pin(self.signing_tokens()?.find_link(request, name, source));
        let FoundLink { key, consent_expires_at } = found.await?;
        let scanned =
            timeout_at(request.deadline, self.public_key_scan()).await.map_err(|_| {
                Error::RateLimited("the leader is still reading all public keys: try again".into())
            })??;
        let matches_older_key = scanned.contains(&key.link.public_key_hash);
        let link = NewLink { link: key.link.clone(), matches_older_key, consent_expires_at };
        Ok(PreparedLink { key, link })
    }

    /// Like [`Self::prepare_link`], for the next version of `key`.
    pub async fn prepare_next_link(
        &self,
        request: &mut RequestContext,
        key: &model::Key,
        source: &LinkSource,
    ) -> Result<PreparedLink, Error> {
        if !key.traits.is_linked() {
            return Err(Reject::link_to_unlinked_key().into());
        }
        let prepared = self.prepare_link(request, &key.name, source).await?;
        if prepared.algorithm() != key.algorithm {
            let message = format!(
                "every version of the key must be {}, but the object is {}",
                key.algorithm,
                prepared.algorithm()
            );
            return Err(Error::UnsupportedForKey(message));
        }
        Ok(prepared)
    }

    pub(crate) fn signing_tokens(&self) -> Result<&SigningTokens, Error> {
        let missing = || Error::SigningTokenUnavailable("this node has no signing tokens".into());
        self.signing_tokens.as_ref().ok_or_else(missing)
    }

    /// Returns the versions of a linked key that cannot sign, with the cause.
    pub(super) fn signing_faults(&self, key: KeyId) -> Vec<(Version, String)> {
        self.signing_tokens.as_ref().map_or_default(|tokens| tokens.faults(key))
    }

    /// Describes the versions of a linked key that cannot sign, if there are any.
    pub fn signing_problem(&self, key: KeyId) -> Option<KeyProblem> {
        problems::of_signing_faults(&self.signing_faults(key))
    }

    pub(super) fn add_signing_problem(&self, details: &mut KeyDetails) {
        details.problems.splice(..0, self.signing_problem(details.key.id));
    }

    pub(super) fn keys_that_cannot_sign(&self) -> BTreeSet<KeyId> {
        self.signing_tokens.as_ref().map_or_default(SigningTokens::failing_keys)
    }

    /// The scan continues after a request's deadline, so that a later request finds it finished.
    fn public_key_scan(&self) -> PublicKeyScan {
        let start = || {
            let records = self.local.brief_reads();
            let task = pipeline::spawn_blocking(move || scan_public_keys(&records).map(Arc::new));
            task.map(|joined| joined.map_err(|error| Error::Internal(error.to_string()))?)
                .boxed()
                .shared()
        };
        let mut scan = self.public_key_scan.lock().unwrap_or_else(PoisonError::into_inner);
        scan.take_if(|scan| scan.peek().is_some_and(Result::is_err));
        scan.get_or_insert_with(start).clone()
    }
}

/// Fails unless the caller may create a key with at least one algorithm that can be linked. The key's
/// actual algorithm is not known until the signing token has been searched.
fn may_create_linked_key(authz: &AuthorizationContext<'_>) -> Result<(), Error> {
    let scope = Scope::Namespace(authz.request().namespace.clone());
    let is_linkable =
        |algorithm: &&Algorithm| matches!(algorithm.family(), Family::Rsa | Family::Ecdsa);
    let mut result = Ok(());
    for algorithm in Algorithm::ALL.iter().filter(is_linkable) {
        let mut context = authz.policy_context();
        context.new_key = Some((*algorithm, Purpose::SignVerify, Export::None));
        result = authz.require(Right::CreateKey, &scope, context);
        if result.is_ok() {
            break;
        }
    }
    result
}

fn scan_public_keys(records: &dyn Records) -> Result<BTreeSet<[u8; 32]>, Error> {
    let mut hashes = BTreeSet::new();
    let mut keys = view::all_keys(records, None, SCAN_PAGE)?;
    while !keys.is_empty() {
        for key in keys.iter().filter(|key| key.algorithm.has_public_key()) {
            let versions = view::versions(records, key.id, None, usize::MAX)?;
            hashes.extend(versions.iter().filter_map(|stored| key.public_key_hash(stored)));
        }
        keys = view::all_keys(records, keys.last(), SCAN_PAGE)?;
    }
    Ok(hashes)
}
