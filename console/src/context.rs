//! What a page knows about the signed-in user, and the steps that all their pages share.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, SET_COOKIE};
use axum::http::uri::PathAndQuery;
use axum::response::{IntoResponse, Redirect, Response};
use futures_util::future::BoxFuture;
use gateway::http::AuthenticatedMarker;
use model_types::{KeyName, Name, Namespace, Right, ca_key_name};
use serde::de::DeserializeOwned;
use serde_json::json;
use wire::{Code, Permissions, PrincipalNames, Time};

use crate::api::{Api, Result, problem};
use crate::form::confirmation;
use crate::layout::{self, Page};
use crate::request::BrowserRequest;
use crate::session::{self, CONFIRMATION, Cookie, SESSION};
use crate::url::Url;

/// How long the cluster page waits for a leader before it shows what this node knows.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_millis(1500);
/// The most items that are requested from a list at once.
pub(crate) const PAGE_SIZE_MAX: &str = "1000";

pub(crate) struct Context {
    pub(crate) request: BrowserRequest,
    pub(crate) api: Api,
    /// The user's permissions for the `namespace` and `key_name` parameters. They only decide what
    /// is shown: the API checks every call.
    pub(crate) permissions: Permissions,
    pub(crate) csrf_token: String,
    /// A random text for this response, by which its forms are recognized when they are resent.
    pub(crate) nonce: String,
    pub(crate) now: Time,
}

pub(crate) enum Output {
    Page(Page),
    Response(Response),
}

pub(crate) type Handler = for<'a> fn(&'a Context) -> BoxFuture<'a, Result<Output>>;

pub(crate) fn redirect(url: &Url) -> Output {
    Output::Response(Redirect::to(&url.to_string()).into_response())
}

/// A file that the browser saves. `name` must not come from the user unchecked.
pub(crate) fn download(name: &str, media_type: &str, content: impl Into<Body>) -> Output {
    let disposition = format!("attachment; filename=\"{name}\"");
    Output::Response(
        ([(CONTENT_TYPE, media_type), (CONTENT_DISPOSITION, &disposition)], content.into())
            .into_response(),
    )
}

/// Serves a page that needs a session.
pub(crate) async fn serve(request: BrowserRequest, handler: Handler) -> Response {
    let Some(session) = request.cookie(SESSION) else { return sign_in_first(&request, "") };
    if request.is_post && !session::is_derived(request.raw("csrf"), "csrf", session) {
        let detail = "This form belongs to another session, so nothing was changed. Go back and reload the page.";
        return layout::public(layout::error_page(&problem(Code::Forbidden, detail)));
    }
    let csrf_token = session::derive("csrf", session);
    let now = request.console.now();
    let api = request.api.clone();
    let nonce = match session::random() {
        Ok(nonce) => nonce,
        Err(error) => return layout::public(layout::error_page(&error)),
    };
    let mut context =
        Context { request, api, permissions: Permissions::default(), csrf_token, nonce, now };
    let output = match context.load_permissions().await {
        Ok(permissions) => {
            context.permissions = permissions;
            handler(&context).await
        }
        Err(error) => Err(error),
    };
    let mut response = match output {
        Ok(Output::Page(page)) => render(&context, page),
        Ok(Output::Response(response)) => response,
        Err(error) if error.code == Code::Unauthenticated => {
            sign_in_first(&context.request, "expired")
        }
        Err(error) => match &error.approval {
            Some(approval) => {
                Redirect::to(&crate::pages::approvals::page_url(&approval.id).to_string())
                    .into_response()
            }
            None => render(&context, layout::signed_in_error(&context, &error)),
        },
    };
    if context.api.has_authenticated() {
        response.extensions_mut().insert(AuthenticatedMarker);
    }
    response
}

fn render(context: &Context, page: Page) -> Response {
    let confirmation = confirmation::pending(&context.request);
    let mut response = layout::signed_in(context, page, confirmation.as_ref());
    if confirmation.is_some() {
        delete_cookie(&context.request, CONFIRMATION, &mut response);
    }
    response
}

fn sign_in_first(request: &BrowserRequest, reason: &str) -> Response {
    let next = if request.is_post {
        request.referrer()
    } else {
        request.uri.path_and_query().map(PathAndQuery::as_str)
    };
    let url = Url::new("/ui/sign-in")
        .query("next", next.filter(|path| *path != "/ui/").unwrap_or_default())
        .query("reason", if request.is_post { "unsent" } else { reason });
    let mut response = Redirect::to(&url.to_string()).into_response();
    // A session that has ended would otherwise be presented, and denied, with every request.
    if reason == "expired" {
        delete_cookie(request, SESSION, &mut response);
    }
    response
}

fn delete_cookie(request: &BrowserRequest, cookie: Cookie, response: &mut Response) {
    if let Ok(header) = cookie.set("", 0, request.console.is_https).parse() {
        response.headers_mut().append(SET_COOKIE, header);
    }
}

impl Context {
    async fn load_permissions(&self) -> Result<Permissions> {
        // The permissions for a CA are those on its key.
        let ca_key = Name::new(self.parameter("ca")).ok().map(|ca| ca_key_name(&ca));
        // A page reports an invalid name itself, inside its form.
        let key = ca_key.or_else(|| KeyName::new(self.parameter("key_name")).ok());
        let key = key.as_ref().map_or("", |name| name.as_str());
        let url = Url::api(self.parameter("namespace"), "permissions").query("key", key);
        if self.request.uri.path() != "/ui/cluster" {
            return self.api.get(url).await;
        }
        // The cluster page must work without a leader.
        match tokio::time::timeout(LEADER_TIMEOUT, self.api.get(url)).await {
            Ok(Err(error)) if error.code != Code::Unauthenticated => Ok(Permissions::default()),
            Ok(result) => result,
            Err(_) => Ok(Permissions::default()),
        }
    }

    pub(crate) fn parameter(&self, name: &str) -> &str {
        self.request.parameter(name)
    }

    /// Returns a parameter, unless it is missing or blank.
    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        Some(self.parameter(name)).filter(|value| !value.is_empty())
    }

    /// Copies these parameters of the request to `url`.
    pub(crate) fn with_parameters(&self, url: Url, names: &[&str]) -> Url {
        names.iter().fold(url, |url, name| url.query(name, self.parameter(name)))
    }

    /// The namespace that the request names.
    pub(crate) fn namespace(&self) -> &str {
        self.optional("namespace").unwrap_or(Namespace::DEFAULT)
    }

    pub(crate) fn may_in_cluster(&self, right: Right) -> bool {
        contains(&self.permissions.cluster, right)
    }

    pub(crate) fn may_in_namespace(&self, right: Right) -> bool {
        contains(&self.permissions.namespace, right) && !self.is_frozen_for(right)
    }

    pub(crate) fn may_on_key(&self, right: Right) -> bool {
        contains(&self.permissions.key, right) && !self.is_frozen_for(right)
    }

    fn is_frozen_for(&self, right: Right) -> bool {
        self.permissions.frozen && !right.is_allowed_when_frozen()
    }

    /// The namespaces in which the user has one of the rights that [`Permissions::namespaces`] lists.
    /// `default` comes first.
    pub(crate) fn namespaces_with(&self, right: Right) -> Vec<&str> {
        let all = self.permissions.namespaces.keys().map(String::as_str);
        let mut names: Vec<_> = all.filter(|name| self.may_in(name, right)).collect();
        names.sort_by_key(|name| *name != "default");
        names
    }

    /// Whether the user has one of the rights that [`Permissions::namespaces`] lists in `namespace`.
    pub(crate) fn may_in(&self, namespace: &str, right: Right) -> bool {
        self.has_role_in(namespace, right)
            && (right.is_allowed_when_frozen() || !self.is_frozen(namespace))
    }

    /// Like [`Self::may_in`], but ignores whether the namespace is frozen.
    pub(crate) fn has_role_in(&self, namespace: &str, right: Right) -> bool {
        self.permissions.namespaces.get(namespace).is_some_and(|rights| contains(rights, right))
    }

    fn is_frozen(&self, namespace: &str) -> bool {
        self.permissions.frozen_namespaces.iter().any(|name| name == namespace)
    }

    /// Returns the page's namespace if it is frozen. That is the namespace that the request names, or
    /// else the first one in which the user may list keys.
    pub(crate) fn frozen_namespace(&self) -> Option<&str> {
        match self.optional("namespace") {
            Some(name) => self.permissions.frozen.then_some(name),
            None => self
                .namespaces_with(Right::ListKeys)
                .first()
                .copied()
                .filter(|name| self.is_frozen(name)),
        }
    }

    /// Fails unless `is_allowed`, so that the API records no denial. The error names the freeze if the
    /// user has `right`, and otherwise the roles that have it.
    pub(crate) fn require(&self, is_allowed: bool, right: Right) -> Result<()> {
        let Permissions { namespace, key, .. } = &self.permissions;
        let is_held_but_frozen = |name: &str| match self.optional("namespace") {
            Some(_) => contains(namespace, right) || contains(key, right),
            None => self.has_role_in(name, right),
        };
        if is_allowed {
            Ok(())
        } else if self.frozen_namespace().is_some_and(is_held_but_frozen) {
            Err(Box::new(wire::Problem::new(Code::Frozen)))
        } else {
            Err(needs(right))
        }
    }

    pub(crate) fn may_somewhere(&self, right: Right) -> bool {
        self.permissions.namespaces.values().any(|rights| contains(rights, right))
    }

    /// Calls the API only if `is_allowed`, because every denial is recorded in the audit log.
    pub(crate) async fn get_if<T: DeserializeOwned>(
        &self,
        is_allowed: bool,
        url: Url,
    ) -> Result<Option<T>> {
        if is_allowed { self.api.get(url).await.map(Some) } else { Ok(None) }
    }

    /// Looks up the names of the tokens and machines among `principals`.
    pub(crate) async fn names(&self, principals: BTreeSet<&str>) -> Result<PrincipalNames> {
        let has_name = |id: &&str| {
            matches!(id.split_once(':'), Some(("token" | "machine" | "certificate", _)))
        };
        let wanted: Vec<_> = principals.into_iter().filter(has_name).collect();
        let mut all = PrincipalNames::default();
        for part in wanted.chunks(wire::PAGE_SIZE_MAX as usize) {
            let found: PrincipalNames = self
                .api
                .post(Url::new("/v1/principals/names"), json!({"principals": part}))
                .await?;
            all.extend(found);
        }
        Ok(all)
    }
}

pub(crate) fn contains(rights: &[String], right: Right) -> bool {
    rights.iter().any(|name| name == right.as_str())
}

/// The error for a page that needs a permission which the user lacks.
pub(crate) fn needs(right: Right) -> Box<wire::Problem> {
    let action = model_types::action_label(right.as_str());
    problem(
        Code::Forbidden,
        format!(
            "This page needs the permission to {action}, which is part of {}.",
            crate::format::roles_with(right)
        ),
    )
}
