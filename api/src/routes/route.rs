//! What a route is: the line of the table that the router and the OpenAPI document are made of.

use axum::http::{Method, StatusCode};
use gateway::RequestKind;
use model_types::Action;
use pipeline::Place;
use utoipa::ToSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::Schema;

/// A parameter of the query string.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Parameter {
    pub(crate) name: &'static str,
    /// The values it may have; any when empty.
    pub(crate) words: &'static [&'static str],
    pub(crate) describe: &'static str,
}

const CONSISTENCY: Parameter = Parameter {
    name: "consistency",
    words: &["linearizable", "stale"],
    describe: "`stale` lets the asked node answer from its own state",
};
const DRY_RUN: Parameter = Parameter {
    name: "dry_run",
    words: &["true", "false"],
    describe: "`true` authenticates, authorizes and validates, and does nothing",
};

/// What every namespace has, by the first segment of its path.
const NAMESPACED: [&str; 11] = [
    "keys",
    "decrypt",
    "random",
    "hash",
    "jwks",
    "backup-recipient",
    "tokens",
    "bindings",
    "machines",
    "explain",
    "who-can",
];

/// Ends of paths that are fixed, and the parameters in whose place they stand. A key and a policy may have such a
/// name too, and keep their routes.
pub(crate) const FIXED_ENDS: [(&str, &str); 2] = [("name", "restore"), ("policy", "test")];

/// One line of the table.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) action: Action,
    /// The name of the action, with an ending where several routes have it: the operation's id in the OpenAPI document.
    pub(crate) name: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) kind: RequestKind,
    pub(crate) query: &'static [Parameter],
    pub(crate) request: Option<BodySchema>,
    pub(crate) request_required: bool,
    /// Bytes of a body.
    pub(crate) body_max: usize,
    pub(crate) answer: Option<BodySchema>,
    /// The media type of an answer that is no JSON.
    pub(crate) stream: Option<&'static str>,
    pub(crate) status: StatusCode,
}

/// The JSON of a body.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BodySchema {
    /// The name of its type in the document.
    pub(crate) name: fn() -> String,
    /// All the named schemas it needs.
    pub(crate) collect: fn(&mut Vec<(String, RefOr<Schema>)>),
    pub(crate) batch: Batch,
}

/// Whether a body may be many.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Batch {
    No,
    /// Or `{"batch": [...]}`.
    Items,
    /// Or `{"results": [...]}`.
    Results,
}

pub(crate) fn get(path: &'static str, action: Action, summary: &'static str) -> Route {
    Route::new(Method::GET, path, action, summary)
}

pub(crate) fn post(path: &'static str, action: Action, summary: &'static str) -> Route {
    Route::new(Method::POST, path, action, summary)
}

pub(crate) fn put(path: &'static str, action: Action, summary: &'static str) -> Route {
    Route::new(Method::PUT, path, action, summary)
}

pub(crate) fn patch(path: &'static str, action: Action, summary: &'static str) -> Route {
    Route::new(Method::PATCH, path, action, summary)
}

pub(crate) fn delete(path: &'static str, action: Action, summary: &'static str) -> Route {
    Route::new(Method::DELETE, path, action, summary)
}

impl Route {
    fn new(method: Method, path: &'static str, action: Action, summary: &'static str) -> Self {
        Self {
            method,
            path,
            action,
            name: action.as_str(),
            summary,
            kind: gateway::kind(action),
            query: &[],
            request: None,
            request_required: false,
            body_max: wire::BODY_MAX,
            answer: None,
            stream: None,
            status: StatusCode::NO_CONTENT,
        }
    }

    pub(crate) fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    pub(crate) fn query(self, query: &'static [Parameter]) -> Self {
        Self { query, ..self }
    }

    pub(crate) fn takes<T: ToSchema>(self) -> Self {
        Self { request: Some(BodySchema::of::<T>(Batch::No)), request_required: true, ..self }
    }

    pub(crate) fn may_take<T: ToSchema>(self) -> Self {
        Self { request_required: false, ..self.takes::<T>() }
    }

    pub(crate) fn takes_batch<T: ToSchema>(self) -> Self {
        Self { request: Some(BodySchema::of::<T>(Batch::Items)), ..self.takes::<T>() }
    }

    /// What `encrypt` answered to a full body fits into one.
    pub(crate) fn takes_ciphertexts<T: ToSchema>(self) -> Self {
        self.takes_batch::<T>().with_ciphertexts()
    }

    pub(crate) fn with_ciphertexts(self) -> Self {
        Self { body_max: wire::CIPHERTEXTS_BODY_MAX, ..self }
    }

    pub(crate) fn answers<T: ToSchema>(self) -> Self {
        Self { answer: Some(BodySchema::of::<T>(Batch::No)), status: StatusCode::OK, ..self }
    }

    pub(crate) fn answers_batch<T: ToSchema>(self) -> Self {
        Self { answer: Some(BodySchema::of::<T>(Batch::Results)), status: StatusCode::OK, ..self }
    }

    pub(crate) fn streams(self, media_type: &'static str) -> Self {
        Self { stream: Some(media_type), status: StatusCode::OK, ..self }
    }

    pub(crate) fn creates<T: ToSchema>(self) -> Self {
        Self { status: StatusCode::CREATED, ..self.answers::<T>() }
    }

    /// Every parameter the route knows: its own, and those of its kind.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = &'static Parameter> {
        let common: &'static [Parameter] = match self.kind {
            RequestKind::Public | RequestKind::Local => &[],
            RequestKind::Read => &[CONSISTENCY],
            RequestKind::Use | RequestKind::Change | RequestKind::Once => &[DRY_RUN],
        };
        self.query.iter().chain(common)
    }

    /// Whether parameters that it does not know are of no matter: those who ask how a node is can not always
    /// leave out what they add to every request.
    pub(crate) fn ignores_parameters(&self) -> bool {
        matches!(self.action, Action::Live | Action::Ready | Action::Health)
    }

    /// Whether `If-Match` and `Idempotency-Key` mean something.
    pub(crate) fn changes(&self) -> bool {
        match self.kind {
            RequestKind::Change | RequestKind::Once => true,
            RequestKind::Public | RequestKind::Local | RequestKind::Read | RequestKind::Use => {
                false
            }
        }
    }

    /// Whether it can be tried without doing anything.
    pub(crate) fn takes_dry_run(&self) -> bool {
        self.parameters().any(|parameter| parameter.name == DRY_RUN.name)
    }

    /// Whether what the route is about has a revision to be compared. Versions have that of their key.
    pub(crate) fn has_revision(&self) -> bool {
        let is_one = ["{policy}", "{issuer}", "{machine}", "{machine}/secrets", "bindings/{id}"];
        (self.path.starts_with("/v1/keys/{name}") && !self.path.ends_with("/policies"))
            || self.path.starts_with("/v1/namespaces/")
            || is_one.iter().any(|end| self.path.ends_with(end))
    }

    /// The path of the same resource in a named namespace.
    pub(crate) fn namespaced(&self) -> Option<String> {
        let rest = self.path.strip_prefix("/v1/")?;
        let is_namespaced = match rest.split('/').next()? {
            "audit" => matches!(
                self.action,
                Action::SearchAudit | Action::ShowAuditEntry | Action::TailAudit
            ),
            "policies" => self.action != Action::ShowPolicySchema,
            first => NAMESPACED.contains(&first),
        };
        is_namespaced.then(|| format!("/v1/namespaces/{{ns}}/{rest}"))
    }

    /// Of which kind the resource is whose right it takes, apart from a key in its path.
    pub(crate) fn place(&self) -> Place {
        if self.path.starts_with("/v1/namespaces/") || self.namespaced().is_some() {
            Place::Namespace
        } else {
            Place::Cluster
        }
    }
}

impl BodySchema {
    pub(crate) fn of<T: ToSchema>(batch: Batch) -> Self {
        let name = || T::name().into_owned();
        let collect = |schemas: &mut Vec<_>| {
            schemas.push((T::name().into_owned(), T::schema()));
            T::schemas(schemas);
        };
        Self { name, collect, batch }
    }
}
