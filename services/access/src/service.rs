//! The access service type, and the helpers that its operations use to read and commit.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use model::{Change, ReceiptOf, TypedChange};
use model_types::Name;
use outbound::{AllowedHosts, Proxy};
use pipeline::{
    AuthorizationContext, CallerRequests, ChangeAccess, ChangeResponse, Error, LocalState, Permits,
    ReadAccess, ReadResponse, RequestContext, SystemChanges,
};
use tokio::sync::Mutex;
use tokio::time::Instant;
use trust::TrustRoot;

use crate::issuers::review_limiter::ReviewLimiter;
use crate::policies::document::FaultyDocuments;

/// One page of a list, and the cursor for the next page.
pub type ListPage<T> = ReadResponse<(Vec<T>, Option<String>)>;

/// This node's configuration for issuers and access keys.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AccessOptions {
    /// The hosts from which issuers' keys may be fetched.
    pub hosts: AllowedHosts,
    pub kubernetes: Option<KubernetesApi>,
    /// Maps the URL of a remote Kubernetes API server to a file with a token that may create
    /// `TokenReview`s there.
    pub reviewers: BTreeMap<String, PathBuf>,
    pub proxy: Option<Proxy>,
    /// The region that the cluster gets with its first access key.
    pub aws_region: Option<String>,
}

/// The API server of the Kubernetes cluster that this node runs in. The node's service account
/// token is only ever sent there.
#[derive(Clone, Debug, PartialEq)]
pub struct KubernetesApi {
    pub url: String,
    pub token_file: PathBuf,
    pub ca_file: Option<PathBuf>,
}

/// Manages credentials, role bindings, policies and namespaces. Clones share the same state.
#[derive(Clone)]
pub struct AccessService {
    pub(crate) local: LocalState,
    pub(crate) requests: CallerRequests,
    pub(crate) system: SystemChanges,
    pub(crate) options: Arc<AccessOptions>,
    pub(crate) operators: Arc<dyn Fn() -> TrustRoot + Send + Sync>,
    /// One lock per issuer, held from fetching its keys until they are committed, so that older
    /// keys cannot overwrite newer ones.
    pub(crate) fetches: Arc<std::sync::Mutex<BTreeMap<Name, Arc<Mutex<FetchTimes>>>>>,
    pub(crate) faulty_documents: Arc<std::sync::Mutex<FaultyDocuments>>,
    pub(crate) reviews: Arc<ReviewLimiter>,
    /// The same limits, for the console's calls to identity providers.
    pub(crate) browser_logins: Arc<ReviewLimiter>,
}

/// When this node last fetched the keys of an issuer.
#[derive(Debug, Default)]
pub(crate) struct FetchTimes {
    pub(crate) scheduled: Option<Instant>,
    pub(crate) for_unknown_key: Option<Instant>,
}

impl fmt::Debug for AccessService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessService").field("options", &self.options).finish_non_exhaustive()
    }
}

impl AccessService {
    pub fn new(
        local: LocalState,
        requests: CallerRequests,
        system: SystemChanges,
        options: AccessOptions,
        operators: Arc<dyn Fn() -> TrustRoot + Send + Sync>,
    ) -> Self {
        let reviews = Arc::default();
        Self {
            local,
            requests,
            system,
            options: Arc::new(options),
            operators,
            fetches: Arc::default(),
            faulty_documents: Arc::default(),
            reviews,
            browser_logins: Arc::default(),
        }
    }

    /// Authorizes the request and reads access control data.
    pub(crate) async fn read<T: Send>(
        &self,
        request: &mut RequestContext,
        read: impl FnOnce(&AuthorizationContext<'_>) -> Result<T, Error> + Send,
    ) -> Result<ReadResponse<T>, Error> {
        self.requests.read::<ReadAccess, T>(request, read).await
    }

    /// Authorizes the request and commits the change that `decide` returns. The commit fails if
    /// anything that `decide` read has changed.
    pub(crate) async fn change<C>(
        &self,
        request: &mut RequestContext,
        decide: impl FnOnce(&AuthorizationContext<'_>) -> Result<C, Error> + Send,
    ) -> Result<ChangeResponse<C::Receipt>, Error>
    where
        C: TypedChange<Receipt: ReceiptOf> + Into<Change> + Send,
        ChangeAccess: Permits<C::Group>,
    {
        let (permit, response) = self.requests.decide::<ChangeAccess, C>(request, decide).await?;
        self.requests.commit(request, permit, response.value).await
    }

    /// Like [`Self::change`], but for changes to access rules such as policies. A lock runs these
    /// one at a time, because each would invalidate the authorization of the others before they
    /// commit.
    pub(crate) async fn change_rules<C>(
        &self,
        request: &mut RequestContext,
        decide: impl FnOnce(&AuthorizationContext<'_>) -> Result<C, Error> + Send,
    ) -> Result<ChangeResponse<C::Receipt>, Error>
    where
        C: TypedChange<Receipt: ReceiptOf> + Into<Change> + Send,
        ChangeAccess: Permits<C::Group>,
    {
        let _lock = self.requests.lock_rules(request).await?;
        self.change(request, decide).await
    }
}
