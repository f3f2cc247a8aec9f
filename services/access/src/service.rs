//! The access service type, and the helpers that its operations use to read and commit.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use model::{Asks, Change, ReceiptOf, Reject, view};
use model_types::Name;
use outbound::{Hosts, Proxy};
use pipeline::{
    CallerRequests, ChangeAccess, Changed, Error, Invocation, LocalState, Page, Permits,
    ReadAccess, Seen, Sight, SystemChanges,
};
use tokio::sync::Mutex;
use tokio::time::Instant;
use trust::Pinned;

use crate::issuers::review_limiter::Reviews;

/// One page of a list, and the cursor for the next page.
pub type Listed<T> = Seen<(Vec<T>, Option<String>)>;

/// This node's configuration for contacting issuers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Options {
    /// The hosts from which issuers' keys may be fetched.
    pub hosts: Hosts,
    pub kubernetes: Option<Kubernetes>,
    /// Maps the URL of a remote Kubernetes API server to a file with a token that may create
    /// `TokenReview`s there.
    pub reviewers: BTreeMap<String, PathBuf>,
    pub proxy: Option<Proxy>,
}

/// The API server of the Kubernetes cluster that this node runs in. The node's service account
/// token is only ever sent there.
#[derive(Clone, Debug, PartialEq)]
pub struct Kubernetes {
    pub url: String,
    pub token_file: PathBuf,
    pub ca_file: Option<PathBuf>,
}

/// Manages credentials, role bindings, policies and namespaces. Clones share the same state.
#[derive(Clone)]
pub struct Access {
    pub(crate) local: LocalState,
    pub(crate) requests: CallerRequests,
    pub(crate) system: SystemChanges,
    pub(crate) options: Arc<Options>,
    pub(crate) operators: Arc<dyn Fn() -> Pinned + Send + Sync>,
    /// One lock per issuer, held from fetching its keys until they are committed, so that older
    /// keys cannot overwrite newer ones.
    pub(crate) fetches: Arc<std::sync::Mutex<BTreeMap<Name, Arc<Mutex<Fetches>>>>>,
    pub(crate) reviews: Arc<Reviews>,
}

/// When this node last fetched the keys of an issuer.
#[derive(Debug, Default)]
pub(crate) struct Fetches {
    pub(crate) when_due: Option<Instant>,
    pub(crate) for_unknown_key: Option<Instant>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessService").field("options", &self.options).finish_non_exhaustive()
    }
}

impl Access {
    pub fn new(
        local: LocalState,
        requests: CallerRequests,
        system: SystemChanges,
        options: Options,
        operators: Arc<dyn Fn() -> Pinned + Send + Sync>,
    ) -> Self {
        let reviews = Arc::default();
        Self {
            local,
            requests,
            system,
            options: Arc::new(options),
            operators,
            fetches: Arc::default(),
            reviews,
        }
    }

    /// Runs an authorized read of access control data. Fails if the cluster's state format predates
    /// access control.
    pub(crate) async fn read<T>(
        &self,
        invocation: &mut Invocation,
        look: impl FnOnce(&Sight<'_>) -> Result<T, Error>,
    ) -> Result<Seen<T>, Error> {
        self.system.ensure_access_control(invocation.deadline).await?;
        self.requests
            .read::<ReadAccess, T>(invocation, |sight| begun(sight).and_then(|()| look(sight)))
            .await
    }

    /// Authorizes the request and commits the change that `decide` returns. The commit fails if
    /// anything that `decide` read has changed.
    pub(crate) async fn change<C>(
        &self,
        invocation: &mut Invocation,
        decide: impl FnOnce(&Sight<'_>) -> Result<C, Error>,
    ) -> Result<Changed<C::Receipt>, Error>
    where
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
        ChangeAccess: Permits<C::Group>,
    {
        self.system.ensure_access_control(invocation.deadline).await?;
        let look = |sight: &Sight<'_>| begun(sight).and_then(|()| decide(sight));
        let (permit, seen) = self.requests.decide::<ChangeAccess, C>(invocation, look).await?;
        self.requests.commit(invocation, permit, seen.value).await
    }

    /// Like [`Self::change`], but holds a lock, because changing access rules invalidates
    /// concurrent authorization decisions.
    pub(crate) async fn change_rules<C>(
        &self,
        invocation: &mut Invocation,
        decide: impl FnOnce(&Sight<'_>) -> Result<C, Error>,
    ) -> Result<Changed<C::Receipt>, Error>
    where
        C: Asks<Receipt: ReceiptOf> + Into<Change>,
        ChangeAccess: Permits<C::Group>,
    {
        let _lock = self.requests.lock_rules(invocation).await?;
        self.change(invocation, decide).await
    }
}

pub(crate) fn begun(sight: &Sight<'_>) -> Result<(), Error> {
    Ok(view::access(sight)?.map(drop).ok_or_else(Reject::no_access)?)
}

/// Truncates the results to one page. Returns a cursor for the next page if there were more
/// results.
pub(crate) fn paged<T>(
    mut found: Vec<T>,
    page: &Page,
    place: impl Fn(&T) -> String,
) -> (Vec<T>, Option<String>) {
    let has_more = found.len() > page.size;
    found.truncate(page.size);
    let next = found.last().filter(|_| has_more).map(place);
    (found, next)
}
