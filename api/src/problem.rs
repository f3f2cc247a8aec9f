//! The only place where an error becomes HTTP (RFC 9457).

use axum::http::{HeaderValue, StatusCode};
use gateway::listener::Overload;
use gateway::{AuditTarget, BodyError, GatewayError, LegacyResponse, RequestError};
use model_types::{Action, NodeId};
use pipeline::Error;
use tracing::{error, warn};
use wire::Code;
use wire::body::Malformed;

use crate::legacy;
use crate::metrics::{PROBLEMS, ProblemCode};
use crate::response::reply::{HeaderHint, Reply};

/// Seconds after which a caller may try again what a node could not serve.
const RETRY_AFTER_SECONDS: u32 = 1;

/// The same for every cause: which one it was would help to forge a ciphertext.
const NOT_OPENED: &str = "the key, the `aad` or the bytes are not those of the encryption";

/// Mentions redirects, because most clients drop the header when they follow one to another host.
const NO_CREDENTIAL: &str =
    "there is no `Authorization`: clients leave it out when they follow a redirect";

/// Why a handler gives no answer of its own.
#[derive(Debug)]
pub(crate) enum ApiError {
    /// The request can not be read, or not as it stands. Only callers who are known are told what is wrong.
    BadRequest(Box<Problem>),
    /// The caller is told.
    Problem(Box<Problem>),
    /// Everything was checked and nothing was done, as `dry_run` asks.
    DryRun,
    /// Nothing happened: another node leads, or none.
    NotLeader {
        leader: Option<NodeId>,
    },
    /// It may have happened, or may yet.
    Unknown,
    /// The caller wants to ask the leader itself, which answers at this address.
    LeaderAddress {
        address: String,
    },
    Redirect(HeaderValue),
    /// What a leader answered whose program is older than format 4.
    LegacyResponse(LegacyResponse),
}

/// What a caller is told; the cause goes to the log and not to the caller.
#[derive(Debug)]
pub(crate) struct Problem {
    pub(crate) told: wire::Problem,
    cause: Option<String>,
    wanted: Option<HeaderHint>,
    /// What is not found will be there soon.
    is_early: bool,
}

impl Problem {
    pub(crate) fn new(code: Code) -> Self {
        Self::of(wire::Problem::new(code))
    }

    pub(crate) fn because(code: Code, detail: impl Into<String>) -> Self {
        Self::of(wire::Problem::new(code).detail(detail))
    }

    /// A body in a content coding, of which none is supported.
    pub(crate) fn coded() -> Self {
        let detail = "a body has no `Content-Encoding`";
        Self {
            wanted: Some(HeaderHint::NoCoding),
            ..Self::because(Code::UnsupportedMediaType, detail)
        }
    }

    pub(crate) fn not_yet(detail: &str) -> Self {
        Self { is_early: true, ..Self::because(Code::NotFound, detail) }
    }

    pub(crate) fn of(told: wire::Problem) -> Self {
        Self { told, cause: None, wanted: None, is_early: false }
    }

    fn internal(cause: String) -> Self {
        Self { cause: Some(cause), ..Self::new(Code::Internal) }
    }

    /// The answer. The cause is logged here, once, with the request's id.
    pub(crate) fn reply(mut self, request_id: &str) -> Reply {
        self.told.request_id = Some(request_id.to_owned());
        PROBLEMS[ProblemCode(self.told.code)].inc();
        self.log(request_id);
        let retry_after =
            (self.is_early || self.told.code.is_retryable()).then_some(RETRY_AFTER_SECONDS);
        Reply { wanted: self.wanted, ..Reply::problem(&self.told, retry_after) }
    }

    /// As one item of a batch, whose other items may have been served.
    pub(crate) fn item(self, request_id: &str) -> wire::Problem {
        self.log(request_id);
        self.told
    }

    fn log(&self, request_id: &str) {
        let code = self.told.code.as_str();
        if let Some(cause) = &self.cause {
            error!(request_id, code, %cause, "a request failed on our side");
        } else if self.told.status >= 500 {
            warn!(request_id, code, "a request could not be served");
        }
    }
}

impl From<Malformed> for ApiError {
    fn from(Malformed(detail): Malformed) -> Self {
        Self::malformed(detail)
    }
}

impl ApiError {
    pub(crate) fn malformed(detail: impl Into<String>) -> Self {
        Self::unread(Code::Malformed, detail)
    }

    /// A request that did not arrive in time (RFC 9110, 15.5.9). Its code is one that every client knows.
    pub(crate) fn late(detail: impl Into<String>) -> Self {
        let told = wire::Problem { status: 408, ..wire::Problem::new(Code::Malformed) };
        Self::BadRequest(Box::new(Problem::of(told.detail(detail))))
    }

    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::unread(Code::InvalidArgument, detail)
    }

    pub(crate) fn not_found(detail: impl Into<String>) -> Self {
        Self::unread(Code::NotFound, detail)
    }

    fn unread(code: Code, detail: impl Into<String>) -> Self {
        Self::BadRequest(Box::new(Problem::because(code, detail)))
    }

    pub(crate) fn internal(cause: impl Into<String>) -> Self {
        Problem::internal(cause.into()).into()
    }

    /// Classifies this error for the gateway. `target` is called only if the rejection is audited.
    pub(crate) fn classify(self, target: impl FnOnce() -> AuditTarget) -> RequestError<Self> {
        match &self {
            Self::BadRequest(problem) if problem.told.code == Code::InvalidArgument => {
                RequestError::Invalid(self, Box::new(target()))
            }
            Self::BadRequest(problem) if problem.told.code == Code::NotFound => {
                RequestError::NotFound(self, Box::new(target()))
            }
            Self::BadRequest(_) => RequestError::Malformed(self),
            // A rejected credential never has a detail; a missing or malformed one always does.
            Self::Problem(problem) if problem.told.code == Code::Unauthenticated => {
                match problem.told.detail {
                    None => GatewayError::Service(Error::Unauthenticated).into(),
                    Some(_) => RequestError::Unauthenticated(self),
                }
            }
            Self::Problem(problem) if problem.wanted == Some(HeaderHint::Credential) => {
                GatewayError::TooManyFailures.into()
            }
            Self::LegacyResponse(whole)
                if legacy::reply(whole).is_some_and(|it| it.status == StatusCode::UNAUTHORIZED) =>
            {
                RequestError::Unauthenticated(self)
            }
            Self::Problem(_)
            | Self::DryRun
            | Self::NotLeader { .. }
            | Self::Unknown
            | Self::LeaderAddress { .. }
            | Self::Redirect(_)
            | Self::LegacyResponse(_) => RequestError::Other(self),
        }
    }

    /// The problem, where it is one that stands by itself.
    pub(crate) fn into_problem(self) -> Result<Problem, Self> {
        match self {
            Self::BadRequest(problem) | Self::Problem(problem) => Ok(*problem),
            Self::DryRun
            | Self::NotLeader { .. }
            | Self::Unknown
            | Self::LeaderAddress { .. }
            | Self::Redirect(_)
            | Self::LegacyResponse(_) => Err(self),
        }
    }

    /// Whoever may not do what was asked for is told who may. It is the same whether or not the thing exists,
    /// and of an item of a batch it is never told.
    pub(crate) fn of(self, action: Action) -> Self {
        match &self {
            Self::Problem(problem)
                if problem.told.code == Code::Forbidden && problem.told.detail.is_none() =>
            {
                Problem::because(Code::Forbidden, needed(action)).into()
            }
            Self::Problem(problem) if problem.told.detail.as_deref() == Some(NOT_OPENED) => {
                Problem::because(Code::CryptographicFailure, not_opened(action)).into()
            }
            Self::Problem(_)
            | Self::BadRequest(_)
            | Self::DryRun
            | Self::NotLeader { .. }
            | Self::Unknown
            | Self::LeaderAddress { .. }
            | Self::Redirect(_)
            | Self::LegacyResponse(_) => self,
        }
    }

    /// What the caller is told.
    pub(crate) fn reply(self, request_id: &str) -> Reply {
        match self {
            Self::BadRequest(problem) | Self::Problem(problem) => problem.reply(request_id),
            Self::DryRun => Reply::dry_run(),
            Self::NotLeader { .. } | Self::LeaderAddress { .. } => {
                Problem::new(Code::NoLeader).reply(request_id)
            }
            Self::Unknown => Problem::new(Code::OutcomeUnknown).reply(request_id),
            Self::Redirect(location) => Reply::redirect(location),
            Self::LegacyResponse(whole) => legacy::reply(&whole)
                .unwrap_or_else(|| Problem::new(Code::OutcomeUnknown).reply(request_id)),
        }
    }
}

fn needed(action: Action) -> String {
    let Some(right) = action.right() else { return format!("`{action}` is not for this caller") };
    let roles: Vec<String> = right.roles().map(|role| format!("`{role}`")).collect();
    if roles.is_empty() {
        return format!(
            "`{right}` is in no role: it needs a policy that permits it, and none that forbids it"
        );
    }
    let there = if right.is_of_cluster() { " at the cluster" } else { "" };
    let with =
        if action == Action::RestoreKey { ", with `create_key` or `import_key`," } else { "" };
    format!(
        "`{right}`{with} needs the role {}{there} or a policy that permits it, and no policy that forbids it",
        roles.join(" or ")
    )
}

/// One text for each action, whatever the cause.
#[expect(clippy::wildcard_enum_match_arm, reason = "all others have an `aad`, or open nothing")]
fn not_opened(action: Action) -> &'static str {
    match action {
        Action::ImportKey => {
            "the material does not open or does not fit the algorithm, is not the key's (see \
             `new_version`), or the `import_id` is used or expired"
        }
        Action::RestoreKey => "the backup is damaged, or was made for another lineage",
        Action::Unwrap | Action::Decapsulate => "the bytes are damaged, or are not for this key",
        _ => NOT_OPENED,
    }
}

impl From<Problem> for ApiError {
    fn from(problem: Problem) -> Self {
        Self::Problem(Box::new(problem))
    }
}

impl From<GatewayError> for ApiError {
    fn from(error: GatewayError) -> Self {
        match error {
            GatewayError::Service(error) => error.into(),
            GatewayError::Redirect { address } => Self::LeaderAddress { address },
            GatewayError::NotServed => Problem::because(
                Code::NotFound,
                "the leader runs an older version that does not serve this",
            )
            .into(),
            GatewayError::TooManyFailures => {
                let detail = "the credential was refused, and too many from this address were";
                Problem {
                    wanted: Some(HeaderHint::Credential),
                    ..Problem::because(Code::RateLimited, detail)
                }
                .into()
            }
            GatewayError::LegacyResponse(whole) => Self::LegacyResponse(whole),
            GatewayError::MissingCredential => {
                Problem::because(Code::Unauthenticated, NO_CREDENTIAL).into()
            }
            GatewayError::Body(error) => error.into(),
        }
    }
}

impl From<BodyError> for ApiError {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::TooLarge { max_bytes } => {
                let detail = format!(
                    "the body must have at most {max_bytes} bytes: split a batch, and encrypt large \
                     data with a data key"
                );
                Problem::because(Code::TooLarge, detail).into()
            }
            BodyError::BudgetExhausted => {
                Problem::because(Code::RateLimited, "too many unknown callers send bodies").into()
            }
            BodyError::Incomplete => Self::malformed("the body did not arrive whole"),
            BodyError::TimedOut => Self::late("the body did not arrive in time"),
        }
    }
}

/// The problem for a request that exceeds the listener's limits for unauthenticated clients.
pub(crate) fn overloaded(overload: Overload) -> wire::Problem {
    match overload {
        Overload::HeadTooLarge { max_bytes } => {
            let detail = format!(
                "the node is busy, so the headers of an unauthenticated request must have at most \
                 {max_bytes} bytes"
            );
            wire::Problem { status: 431, ..wire::Problem::new(Code::TooLarge) }.detail(detail)
        }
        Overload::TooManyRequests => wire::Problem::new(Code::RateLimited)
            .detail("too many unauthenticated requests are in progress: retry later"),
    }
}

impl From<Error> for ApiError {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the problem of an error names them all")]
    fn from(error: Error) -> Self {
        match error {
            Error::NotLeader { leader } => Self::NotLeader { leader },
            Error::OutcomeUnknown => Self::Unknown,
            Error::DryRun => Self::DryRun,
            error => Problem::from(error).into(),
        }
    }
}

impl From<Error> for Problem {
    /// The whole table, one line an error.
    #[rustfmt::skip]
    fn from(error: Error) -> Self {
        match error {
            Error::Unauthenticated => Self::new(Code::Unauthenticated),
            Error::Forbidden => Self::new(Code::Forbidden),
            Error::Frozen => Self::because(Code::Frozen, error.to_string()),
            Error::QuotaExceeded(why) => Self::because(Code::QuotaExceeded, why),
            Error::InvalidPolicy(faults) => {
                let told = wire::Problem::new(Code::InvalidPolicy);
                let told = faults.first().into_iter().fold(told, |told, (at, why)| told.detail(format!("at byte {at}: {why}")));
                let errors = faults.into_iter().map(|(offset, message)| wire::PolicyError { offset, message });
                Self::of(wire::Problem { errors: errors.collect(), ..told })
            }
            Error::NeedsSignatures(why) | Error::AboveCeiling(why) => Self::because(Code::Forbidden, why),
            Error::NotFound(what) => Self::because(Code::NotFound, format!("{what} does not exist")),
            Error::AlreadyExists(what) => Self::because(Code::AlreadyExists, format!("{what} exists already")),
            Error::WrongState(why) => Self::because(Code::WrongState, why),
            Error::InUse { last_used_at } => {
                let at = crate::response::render::time(last_used_at);
                let told = wire::Problem::new(Code::WrongState).detail(format!("{error} (last used at {at})"));
                Self::of(wire::Problem { last_used_at: Some(at), ..told })
            }
            Error::AlreadyDone { id } => {
                Self::of(wire::Problem { id: Some(id), ..wire::Problem::new(Code::AlreadyDone) })
            }
            Error::RevisionMismatch => Self::new(Code::RevisionMismatch),
            Error::Invalid(why) => Self::because(Code::InvalidArgument, why),
            Error::UnsupportedForKey(why) => Self::because(Code::UnsupportedForKey, why),
            Error::IdempotencyKeyReused => Self::new(Code::IdempotencyKeyReused),
            // One answer for every way to fail: which check failed is nobody's business.
            Error::Cryptographic => Self::because(Code::CryptographicFailure, NOT_OPENED),
            Error::TooFewSigners { .. } => Self::because(Code::CryptographicFailure, error.to_string()),
            Error::RateLimited(why) => Self::because(Code::RateLimited, why),
            Error::IssuerUnavailable => Self::because(Code::IssuerUnavailable, error.to_string()),
            Error::AuditDegraded(why) => Self::because(Code::AuditDegraded, why),
            Error::LimitReached | Error::BoundReached => Self::because(Code::LimitReached, error.to_string()),
            Error::HsmUnavailable => Self::new(Code::HsmUnavailable),
            Error::StorageFull => Self::new(Code::StorageFull),
            Error::ShuttingDown => Self::new(Code::ShuttingDown),
            Error::Internal(cause) => Self::internal(cause),
            Error::NotLeader { .. } | Error::Superseded => Self::new(Code::NoLeader),
            Error::OutcomeUnknown => Self::new(Code::OutcomeUnknown),
            Error::DryRun => Self::internal("a dry run is no problem".into()),
        }
    }
}

/// The status and the detail of a refusal.
#[cfg(test)]
pub(crate) fn told(error: ApiError) -> (u16, String) {
    let (ApiError::BadRequest(problem) | ApiError::Problem(problem)) = error else {
        panic!("no problem: {error:?}")
    };
    (problem.told.status, problem.told.detail.unwrap_or_default())
}

#[cfg(test)]
mod tests;
