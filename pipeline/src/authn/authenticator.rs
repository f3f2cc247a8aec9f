//! Resolves a credential to a caller, using one view of the state.
//!
//! The client gets the same error for every failure. Signature checks are cached, but everything
//! that can be revoked is read on each request, so it becomes part of the read set.

use std::net::IpAddr;
use std::sync::Arc;

use identity::{Identity, Jwt, Refused};
use model::{
    Broken, Issuer, IssuerBody, Principal, Session, Token, TokenDetails, Vouched, Vouches, view,
};
use model_types::issuer::{IssuerKind, SubjectType};
use model_types::{AuthMethod, MachineId, Name, Network, Time};
use sha2::{Digest, Sha256};

use crate::authn::caller::{Caller, Verified, subject};
use crate::authn::credential::{Credential, digests};
use crate::authz::tracking_view::Noting;
use crate::cache::Derived;

#[derive(Debug)]
pub(crate) enum Stranger {
    Unknown,
    /// The credential was rejected for a known reason, which only admins may see.
    Rejected(Refused),
    /// The JWT's signing key is unknown. This issuer may have published a key that is not stored
    /// yet.
    KeyOf(Name),
    Broken(Broken),
}

impl From<Broken> for Stranger {
    fn from(broken: Broken) -> Self {
        Self::Broken(broken)
    }
}

pub(crate) struct Authenticating<'a> {
    pub(crate) derived: &'a Derived,
    pub(crate) view: &'a Noting<'a>,
    pub(crate) source: Source,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// The client's address. If it is unknown, credentials restricted to certain networks are
    /// rejected.
    At(Option<IpAddr>),
    /// Skips network restrictions. Use this only for checks that grant no access.
    Anywhere,
}

/// The identity in a verified credential, and the fingerprint of the key that signed it.
type Checked = Result<(Identity, Option<[u8; 16]>), Refused>;

impl Authenticating<'_> {
    pub(crate) fn caller(&self, credential: &Credential) -> Result<Caller, Stranger> {
        let verified = match credential {
            Credential::None => return Err(Stranger::Unknown),
            Credential::Bearer { digest } => {
                return self.of_token(&known(view::token_by_digest(self.view, digest)?)?);
            }
            Credential::Secret { digest } => return self.of_secret(digest),
            Credential::Jwt { digest, text } => self.remembered(*digest, || self.jwt(text))?,
            Credential::Certificates { chain } => {
                let each = chain.iter().map(Sha256::digest);
                let digest = each.fold(Sha256::new(), Digest::chain_update).finalize().into();
                self.remembered(digest, || self.certificate(chain))?
            }
            Credential::Reviewed { issuer, revision, digests, identity } => {
                let issuer = view::issuer(self.view, issuer)?.filter(|it| it.revision == *revision);
                let issuer = known(issuer)?;
                let body = self.derived.issuer(&self.view.covered(), &issuer)?;
                Arc::new(verified(&issuer, &body, ((**identity).clone(), None), digests.clone()))
            }
        };
        self.of_verified(verified)
    }

    pub(crate) fn of_token(&self, token: &Token) -> Result<Caller, Stranger> {
        self.check_end(token.expires_at)?;
        let (details, subject) = match self.derived.tokens.get(&token.id) {
            Some(known) => known,
            None => match view::token_details(self.view, token.id)? {
                Some(details) => {
                    let subject = subject_of(token, &details);
                    self.derived.tokens.put(token.id, (Arc::new(details), subject))
                }
                None => return Ok(before_bindings(token)),
            },
        };
        self.check_source(&details.source)?;
        let (principal, issued_at) = match &details.session {
            Some(session) => (session.principal.clone(), self.check_session(session, token)?),
            None => (Principal::Token(token.id), token.created_at),
        };
        let parent = match details.parents.last() {
            Some(id) => Some(Arc::new(self.of_token(&known(view::token(self.view, *id)?)?)?)),
            None => None,
        };
        let (token, expires_at) = (Some((token.id, details)), token.expires_at);
        Ok(Caller {
            token,
            parent,
            expires_at,
            ..self.of_principal(principal, subject, issued_at)?
        })
    }

    pub(crate) fn of_principal(
        &self,
        principal: Principal,
        subject: Arc<policy::Caller>,
        issued_at: Time,
    ) -> Result<Caller, Stranger> {
        let account = view::account(self.view, &principal)?;
        if issued_at < account.not_before {
            return Err(Stranger::Rejected(Refused::PrincipalRevoked));
        }
        let holdings = self.derived.holdings(&self.view.covered(), &principal, account)?;
        Ok(Caller {
            principal,
            subject,
            token: None,
            verified: None,
            parent: None,
            expires_at: None,
            holdings,
        })
    }

    fn of_secret(&self, digest: &[u8; 32]) -> Result<Caller, Stranger> {
        // The secret stays out of the read set: the login command checks it again when it consumes
        // it.
        let secret = known(view::secret_by_digest(&self.view.covered(), digest)?)?;
        self.check_end(Some(secret.expires_at))?;
        self.check_source(&secret.source)?;
        self.check_machine(secret.machine)?;
        let principal = Principal::Machine(secret.machine);
        let subject = subject(&principal, ("", &[]), AuthMethod::Machine, false);
        self.of_principal(principal, subject, secret.created_at)
    }

    fn of_verified(&self, verified: Arc<Verified>) -> Result<Caller, Stranger> {
        let Verified { identity, vouched, principal, subject, .. } = &*verified;
        require(identity.valid_from <= self.view.now)?;
        self.check_end(Some(identity.valid_until))?;
        for digest in &vouched.digests {
            if view::refused(self.view, digest)?.is_some_and(|it| it.until > self.view.now) {
                return Err(Stranger::Rejected(Refused::Revoked));
            }
        }
        let (_, body) = self.issuer(&vouched.issuer)?;
        if let Some(fetching) = body.config.fetching() {
            let fetched = view::keys_fetched(self.view, &vouched.issuer)?.succeeded_at;
            let end = fetched.map_or(Time(0), |at| at.plus(fetching.stale_for));
            self.check_end(Some(end)).or(Err(Stranger::Rejected(Refused::StaleKeys)))?;
        }
        let caller = self.of_principal(principal.clone(), subject.clone(), identity.issued_at)?;
        Ok(Caller { expires_at: Some(identity.valid_until), verified: Some(verified), ..caller })
    }

    /// Checks that the login behind a session is still valid. Returns when its credential was
    /// issued.
    fn check_session(&self, session: &Session, token: &Token) -> Result<Time, Stranger> {
        if let Principal::Machine(id) = session.principal {
            self.check_machine(id)?;
        }
        let Some(vouched) = &session.vouched else { return Ok(token.created_at) };
        let (issuer, body) = self.issuer(&vouched.issuer)?;
        require(issuer.configured == vouched.configured)?;
        let is_in_force = |key| body.keys.iter().any(|it| identity::fingerprint(it) == key);
        require(vouched.key.is_none_or(is_in_force))?;
        for digest in &vouched.digests {
            let refused = view::refused(self.view, digest)?;
            require(refused.is_none_or(|it| it.until <= token.created_at))?;
        }
        Ok(vouched.issued_at.min(token.created_at))
    }

    fn check_machine(&self, id: MachineId) -> Result<(), Stranger> {
        self.check_source(&known(view::machine(self.view, id)?)?.source)
    }

    fn check_end(&self, end: Option<Time>) -> Result<(), Stranger> {
        self.view.holds_until(end);
        require(end.is_none_or(|end| end > self.view.now))
    }

    fn check_source(&self, networks: &[Network]) -> Result<(), Stranger> {
        let Source::At(source) = self.source else { return Ok(()) };
        let is_in = |network: &Network| source.is_some_and(|source| network.contains(source));
        require(networks.is_empty() || networks.iter().any(is_in))
    }

    fn issuer(&self, name: &Name) -> Result<(Issuer, Arc<IssuerBody>), Stranger> {
        let issuer = known(view::issuer(self.view, name)?)?;
        let body = self.derived.issuer(&self.view.covered(), &issuer)?;
        Ok((issuer, body))
    }

    fn remembered(
        &self,
        digest: [u8; 32],
        verify: impl FnOnce() -> Result<Verified, Stranger>,
    ) -> Result<Arc<Verified>, Stranger> {
        if let Some(known) = self.derived.credentials.get(&digest) {
            let issuer = view::issuer(&self.view.covered(), &known.vouched.issuer)?;
            if issuer.is_some_and(|issuer| issuer.revision == known.revision) {
                return Ok(known);
            }
        }
        Ok(self.derived.credentials.put(digest, Arc::new(verify()?)))
    }

    fn jwt(&self, text: &[u8]) -> Result<Verified, Stranger> {
        let jwt = Jwt::parse(text).map_err(|why| refused(None, why))?;
        let check = |body: &IssuerBody| {
            body.config.jwts().filter(|it| !it.review && it.rules.url == jwt.issuer())?;
            verify_jwt(&jwt, body, self.view.now)
        };
        self.vouched(&check, &|| digests(text, jwt.twin().as_deref()))
    }

    fn certificate(&self, chain: &[Vec<u8>]) -> Result<Verified, Stranger> {
        known(chain.first())?;
        let check = |IssuerBody { config, .. }: &IssuerBody| {
            let Vouches::Certificates(rules) = &config.vouches else { return None };
            let checked = identity::verify_chain(chain, rules, &config.patterns, self.view.now);
            Some(checked.map(|identity| (identity, None)))
        };
        // Hash the whole chain, so that revoking an intermediate also revokes the certificates it
        // issued.
        let of_one = |der: &Vec<u8>| digests(der, identity::certificate_twin(der).as_deref());
        self.vouched(&check, &|| chain.iter().flat_map(of_one).collect())
    }

    /// Tries the issuers in name order until one verifies the credential. `check` returns `None`
    /// for issuers that do not apply.
    fn vouched(
        &self,
        check: &dyn Fn(&IssuerBody) -> Option<Checked>,
        digests: &dyn Fn() -> Vec<[u8; 32]>,
    ) -> Result<Verified, Stranger> {
        let (records, mut failure) = (self.view.covered(), Stranger::Unknown);
        for issuer in view::issuers(&records)? {
            let body = self.derived.issuer(&records, &issuer)?;
            match check(&body) {
                None => {}
                Some(Ok(checked)) => return Ok(verified(&issuer, &body, checked, digests())),
                Some(Err(why)) => {
                    refused(Some(&issuer.name), why);
                    if why == Refused::UnknownKey && body.config.fetching().is_some() {
                        failure = Stranger::KeyOf(issuer.name);
                    }
                }
            }
        }
        Err(failure)
    }
}

/// Checks a JWT against the keys and rules of one issuer. Returns `None` for a certificate issuer.
pub fn verify_jwt(
    jwt: &Jwt<'_>,
    IssuerBody { config, keys }: &IssuerBody,
    now: Time,
) -> Option<Checked> {
    let checked = jwt.verify(&config.jwts()?.rules, config.options(), keys, &config.patterns, now);
    Some(checked.and_then(|(mut identity, key)| {
        if config.kind == IssuerKind::Kubernetes {
            identity = identity::service_account(identity)?;
        }
        Ok((identity, Some(identity::fingerprint(&keys[key]))))
    }))
}

fn verified(
    issuer: &Issuer,
    IssuerBody { config, .. }: &IssuerBody,
    (identity, key): (Identity, Option<[u8; 16]>),
    digests: Vec<[u8; 32]>,
) -> Verified {
    let Issuer { revision, name, kind, configured } = issuer.clone();
    let principal = match config.subject_type {
        SubjectType::User => Principal::User(name.clone(), identity.subject.clone()),
        SubjectType::Service => Principal::Service(name.clone(), identity.subject.clone()),
    };
    let subject = subject(&principal, ("", &identity.groups), method_of(kind), identity.mfa);
    let vouched = Vouched { issuer: name, configured, key, digests, issued_at: identity.issued_at };
    Verified { identity, vouched, principal, subject, revision, is_sighted: false.into() }
}

pub(crate) fn method_of(kind: IssuerKind) -> AuthMethod {
    match kind {
        IssuerKind::Jwt | IssuerKind::Kubernetes => AuthMethod::Jwt,
        IssuerKind::Certificate => AuthMethod::Certificate,
    }
}

fn subject_of(token: &Token, details: &TokenDetails) -> Arc<policy::Caller> {
    match &details.session {
        Some(it) => subject(&it.principal, ("", &it.groups), it.method, it.mfa),
        None => subject(&Principal::Token(token.id), (&token.name, &[]), AuthMethod::Token, false),
    }
}

/// The caller for a token that predates role bindings. It gets the roles that the upgrade will bind
/// to it.
fn before_bindings(token: &Token) -> Caller {
    let details = TokenDetails::default();
    let held = token.first_bindings().into_iter().map(|(scope, role, _)| (scope, role));
    Caller {
        principal: Principal::Token(token.id),
        subject: subject_of(token, &details),
        token: Some((token.id, Arc::new(details))),
        verified: None,
        parent: None,
        expires_at: token.expires_at,
        holdings: Arc::new(held.collect()),
    }
}

/// Logs why a credential was rejected, at debug level so that unauthenticated clients cannot flood
/// the log.
fn refused(issuer: Option<&Name>, why: Refused) -> Stranger {
    tracing::debug!(issuer = issuer.map(Name::as_str), %why, "rejected a credential");
    Stranger::Unknown
}

fn known<T>(found: Option<T>) -> Result<T, Stranger> {
    found.ok_or(Stranger::Unknown)
}

fn require(holds: bool) -> Result<(), Stranger> {
    known(holds.then_some(()))
}
