//! Creates, reads and deletes issuers: the identity providers and CAs that the cluster trusts.

mod check;
mod config;
pub(crate) mod fetch;
pub(crate) mod kubernetes;
pub(crate) mod review_limiter;
mod show;
mod warnings;

use model::{DeleteIssuer, ISSUER_OPTIONS_FORMAT, Issuer, PutIssuer, view};
use model_types::issuer::IssuerKind;
use model_types::{Name, Revision};
use pipeline::{ChangeAccess, Changed, EntityKind, Error, Invocation, Page, Seen, Sight};

use self::show::show;
use crate::messages;
use crate::service::{Access, Listed, begun, paged};

impl Access {
    /// Creates or replaces an issuer, and returns whether it is new. If fetching its keys fails,
    /// the issuer is still stored and reports the error.
    pub async fn put_issuer(
        &self,
        invocation: &mut Invocation,
        name: &Name,
        asked: &messages::PutIssuer,
        options: &messages::IssuerOptions,
    ) -> Result<Changed<(messages::Issuer, bool)>, Error> {
        self.admit_to_fetch(invocation).await?;
        let config = config::read(name, asked, options, self.verified_email_default(name)?)?;
        let (mut keys, skipped) = config::pasted_keys(asked, &config)?;
        self.check_reach(&config)?;
        let _fetches = self.fetches_of(name).lock_owned().await;
        let mut fetch = None;
        if config.fetching().is_some() && !invocation.dry_run {
            let (fetched, how) = self.fetch(name, &config).await;
            (keys, fetch) = (fetched, Some(how));
        }
        let decide = |sight: &Sight<'_>| {
            Ok(PutIssuer {
                name: name.clone(),
                config,
                keys,
                fetch,
                expected: expected(sight, name)?,
            })
        };
        self.change_rules(invocation, decide).await?.try_map(|put| {
            let mut issuer = self.shown_issuer(name)?;
            issuer.warnings.extend(skipped);
            Ok((issuer, put.is_new))
        })
    }

    /// Fetches the issuer's signing keys immediately.
    pub async fn refresh_issuer(
        &self,
        invocation: &mut Invocation,
        name: &Name,
    ) -> Result<Changed<messages::Issuer>, Error> {
        self.admit_to_fetch(invocation).await?;
        if invocation.dry_run {
            return self.fetching_issuer(name).and(Err(Error::DryRun));
        }
        let _fetches = self.fetches_of(name).lock_owned().await;
        let note = self.fetch_for(name).await?;
        self.change(invocation, |_| Ok(note)).await?.try_map(|()| self.shown_issuer(name))
    }

    /// Deletes an issuer. The role bindings of its principals remain, and apply to a later issuer
    /// with the same name.
    pub async fn delete_issuer(
        &self,
        invocation: &mut Invocation,
        name: &Name,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            Ok(DeleteIssuer { name: name.clone(), expected: expected(sight, name)? })
        };
        self.change_rules(invocation, decide).await
    }

    pub async fn issuer(
        &self,
        invocation: &mut Invocation,
        name: &Name,
    ) -> Result<Seen<messages::Issuer>, Error> {
        let look = |sight: &Sight<'_>| {
            let issuer = view::issuer(sight, name)?.ok_or_else(|| {
                Error::not_found(EntityKind::Issuer, format!("the issuer {name}"))
            })?;
            self.seen_issuer(sight, &issuer)
        };
        self.read(invocation, look).await
    }

    pub async fn issuers(
        &self,
        invocation: &mut Invocation,
        page: &Page,
    ) -> Result<Listed<messages::Issuer>, Error> {
        let look = |sight: &Sight<'_>| {
            let mut all = view::issuers(sight)?;
            all.retain(|it| Some(it.name.as_str()) > page.after.as_deref());
            let (found, next) = paged(all, page, |it| it.name.to_string());
            Ok((
                found.iter().map(|it| self.seen_issuer(sight, it)).collect::<Result<_, _>>()?,
                next,
            ))
        };
        self.read(invocation, look).await
    }

    /// Lists the issuers that support interactive login. Requires no authentication and reads this
    /// node's local state.
    pub fn login_issuers(&self) -> Result<messages::LoginIssuers, Error> {
        self.local.read(|view| {
            let mut all = Vec::new();
            for issuer in view::issuers(view)?.iter().filter(|it| it.kind == IssuerKind::Jwt) {
                let config = view::issuer_body(view, issuer)?.config;
                let Some((of, (client_id, scopes))) =
                    config.jwts().and_then(|of| Some((of, of.login.clone()?)))
                else {
                    continue;
                };
                let (name, kind, url) =
                    (issuer.name.to_string(), issuer.kind.into(), of.rules.url.clone());
                let client_secret = config.options().client_secret.clone();
                all.push(messages::LoginIssuer {
                    name,
                    kind,
                    url,
                    client_id,
                    client_secret,
                    scopes,
                });
            }
            Ok(all)
        })
    }

    /// Whether any issuer accepts client certificates. If none does, TLS does not request one,
    /// which avoids browser prompts.
    pub fn wants_certificates(&self) -> bool {
        let issuers = self.local.read(|view| view::issuers(view)).unwrap_or_default();
        issuers.iter().any(|issuer| issuer.kind == IssuerKind::Certificate)
    }

    /// Authorizes the caller early, so that an unauthorized request cannot trigger an outbound
    /// fetch.
    async fn admit_to_fetch(&self, invocation: &mut Invocation) -> Result<(), Error> {
        self.system.ensure_access_control(invocation.deadline).await?;
        self.requests
            .decide::<ChangeAccess, _>(invocation, begun)
            .await
            .map(|(permit, _)| drop(permit.spend()))
    }

    fn shown_issuer(&self, name: &Name) -> Result<messages::Issuer, Error> {
        let (issuer, body) = self.stored_issuer(name)?;
        let fetched = self.local.read(|view| view::keys_fetched(view, name))?;
        Ok(show(&issuer, &body, fetched, self.reviews.last_failure(&issuer)))
    }

    fn seen_issuer(&self, sight: &Sight<'_>, issuer: &Issuer) -> Result<messages::Issuer, Error> {
        let (body, fetched) =
            (sight.issuer_body(issuer)?, view::keys_fetched(sight, &issuer.name)?);
        Ok(show(issuer, &body, fetched, self.reviews.last_failure(issuer)))
    }

    /// The default for `require_verified_email`. Only new issuers default to true, so that
    /// rerunning an old setup script does not lock users out.
    fn verified_email_default(&self, name: &Name) -> Result<Option<bool>, Error> {
        match self.stored_issuer(name) {
            Ok((_, body)) if body.config.jwts().is_some_and(|it| it.rules.has_email_subject()) => {
                Ok(body.config.options().require_verified_email)
            }
            Ok(_) | Err(Error::NotFound(_)) => {
                Ok((self.local.state_format()? >= ISSUER_OPTIONS_FORMAT).then_some(true))
            }
            Err(error) => Err(error),
        }
    }
}

fn expected(sight: &Sight<'_>, name: &Name) -> Result<Option<Revision>, Error> {
    Ok(sight.request().precondition.expected(view::issuer(sight, name)?.map(|it| it.revision)))
}
