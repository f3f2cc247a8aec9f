//! Authenticates a credential against one consistent view of the replicated state.
//!
//! The client gets the same error for every failure. Signature checks are cached. Records that a
//! revocation can change are read on every request, because only records that were read are checked
//! again when the request commits.

use std::net::IpAddr;
use std::sync::Arc;

use identity::{CredentialError, Identity, Jwt};
use model::{
    CredentialId, CredentialRules, Issuer, IssuerBody, Principal, Session, SessionOrigin,
    StateReadError, Token, TokenDetails, view,
};
use model_types::issuer::{IssuerKind, SubjectType};
use model_types::{AuthMethod, MachineId, Name, Network, Time};
use sha2::{Digest, Sha256};

use crate::authn::caller::issued_subject;
use crate::authn::caller::{Caller, VerifiedCredential, subject};
use crate::authn::credential::{Credential, digests};
use crate::authz::tracking_view::TrackingView;
use crate::cache::AuthorizationCache;

#[derive(Debug)]
pub(crate) enum AuthenticationFailure {
    Unknown,
    /// The credential was rejected for a known reason, which only admins may see.
    Rejected(CredentialError),
    /// The JWT's signing key is unknown. This issuer may have published a key that is not stored
    /// yet.
    UnknownSigningKey(Name),
    StateRead(StateReadError),
}

impl From<StateReadError> for AuthenticationFailure {
    fn from(error: StateReadError) -> Self {
        Self::StateRead(error)
    }
}

pub(crate) struct Authenticator<'a> {
    pub(crate) cache: &'a AuthorizationCache,
    pub(crate) view: &'a TrackingView<'a>,
    pub(crate) source: SourceCheck,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SourceCheck {
    /// The client's address. If it is unknown, credentials restricted to certain networks are
    /// rejected.
    At(Option<IpAddr>),
    /// Accepts a credential even if it is restricted to certain client networks. Use this only for
    /// checks that grant no access.
    Anywhere,
}

/// The identity in a verified credential, and the fingerprint of the key that signed it.
type VerificationResult = Result<(Identity, Option<[u8; 16]>), CredentialError>;

impl Authenticator<'_> {
    pub(crate) fn authenticate(
        &self,
        credential: &Credential,
    ) -> Result<Caller, AuthenticationFailure> {
        let verified = match credential {
            Credential::None | Credential::Signed(_) => return Err(AuthenticationFailure::Unknown),
            Credential::Bearer { digest } => {
                return self
                    .token_caller(&require_present(view::token_by_digest(self.view, digest)?)?);
            }
            Credential::Secret { digest } => return self.machine_caller(digest),
            Credential::KmipCertificate { fingerprint }
            | Credential::RegisteredCertificate { fingerprint } => {
                return self.certificate_caller(fingerprint);
            }
            Credential::AccessKey(handle) => return self.access_key_caller(*handle),
            Credential::AcmeBinding { id, revision } => {
                let binding = require_present(view::acme_binding(self.view, *id)?)?;
                require(binding.revision == *revision)?;
                self.check_not_suspended(&CredentialId::AcmeAccount(*id))?;
                let validity = (binding.created_at, None);
                return self.holder_caller(Principal::Machine(*id), AuthMethod::Machine, validity);
            }
            Credential::Jwt { digest, text } => self.verify_cached(*digest, || self.jwt(text))?,
            Credential::Certificates { chain } => {
                let each = chain.iter().map(Sha256::digest);
                let digest = each.fold(Sha256::new(), Digest::chain_update).finalize().into();
                self.verify_cached(digest, || self.certificate(chain))?
            }
            Credential::Reviewed { issuer, revision, digests, identity } => {
                let issuer = view::issuer(self.view, issuer)?.filter(|it| it.revision == *revision);
                let issuer = require_present(issuer)?;
                let body = self.cache.issuer(&self.view.untracked(), &issuer)?;
                Arc::new(verified_credential(
                    &issuer,
                    &body,
                    ((**identity).clone(), None),
                    digests.clone(),
                ))
            }
        };
        self.issuer_caller(verified)
    }

    pub(crate) fn token_caller(&self, token: &Token) -> Result<Caller, AuthenticationFailure> {
        self.check_expiry(token.expires_at)?;
        let (details, subject) = match self.cache.tokens.get(&token.id) {
            Some(cached) => cached,
            None => {
                let details = require_present(view::token_details(self.view, token.id)?)?;
                self.check_not_suspended(&CredentialId::Token(token.id))?;
                let subject = self.token_subject(token, &details)?;
                self.cache.tokens.put(token.id, (Arc::new(details), subject))
            }
        };
        if let Some(parent) = details.parents.last().filter(|_| details.is_derived_session()) {
            let parent = self.token_caller(&require_present(view::token(self.view, *parent)?)?)?;
            return Ok(Caller {
                token: Some((token.id, details)),
                expires_at: token.expires_at,
                ..parent
            });
        }
        self.check_source(&details.source)?;
        let (principal, issued_at) = match &details.session {
            Some(session) => (session.principal.clone(), self.check_session(session, token)?),
            None => (Principal::Token(token.id), token.created_at),
        };
        let parent = match details.parents.last() {
            Some(id) => {
                Some(Arc::new(self.token_caller(&require_present(view::token(self.view, *id)?)?)?))
            }
            None => None,
        };
        let (token, expires_at) = (Some((token.id, details)), token.expires_at);
        Ok(Caller {
            token,
            parent,
            expires_at,
            ..self.principal_caller(principal, subject, issued_at)?
        })
    }

    fn token_subject(
        &self,
        token: &Token,
        details: &TokenDetails,
    ) -> Result<Arc<policy::Caller>, AuthenticationFailure> {
        let Some(Session { principal, groups, method, mfa, .. }) = &details.session else {
            return Ok(subject(&Principal::Token(token.id), &token.name, AuthMethod::Token, false));
        };
        // The result is cached, which is safe because a session ends when its issuer changes.
        Ok(match principal.issuer() {
            Some(name) => {
                issued_subject(principal, &self.issuer(name)?.1.config, groups, *method, *mfa)
            }
            None => subject(principal, "", *method, *mfa),
        })
    }

    pub(crate) fn principal_caller(
        &self,
        principal: Principal,
        subject: Arc<policy::Caller>,
        issued_at: Time,
    ) -> Result<Caller, AuthenticationFailure> {
        let account = view::account(self.view, &principal)?;
        if issued_at < account.not_before {
            return Err(AuthenticationFailure::Rejected(CredentialError::PrincipalRevoked));
        }
        let bound_roles = self.cache.bound_roles(&self.view.untracked(), &principal, account)?;
        Ok(Caller {
            principal,
            subject,
            token: None,
            verified: None,
            credential: None,
            has_registered_certificate: false,
            parent: None,
            expires_at: None,
            bound_roles,
        })
    }

    fn machine_caller(&self, digest: &[u8; 32]) -> Result<Caller, AuthenticationFailure> {
        // Read the machine's login secret without tracking it for validation at commit. The login
        // command itself checks the secret again when the state machine applies it.
        let secret = require_present(view::secret_by_digest(&self.view.untracked(), digest)?)?;
        self.check_not_suspended(&CredentialId::Secret(secret.id))?;
        self.check_expiry(Some(secret.expires_at))?;
        self.check_source(&secret.source)?;
        self.check_machine(secret.machine)?;
        let principal = Principal::Machine(secret.machine);
        let subject = subject(&principal, "", AuthMethod::Machine, false);
        self.principal_caller(principal, subject, secret.created_at)
    }

    fn certificate_caller(&self, fingerprint: &[u8; 32]) -> Result<Caller, AuthenticationFailure> {
        let it = require_present(view::client_certificate(self.view, fingerprint)?)?;
        self.check_not_suspended(&CredentialId::Certificate(it.id))?;
        let caller = self.holder_caller(
            it.principal,
            AuthMethod::Certificate,
            (it.created_at, it.expires_at),
        )?;
        let credential = Some(("certificate", it.id.to_string()));
        Ok(Caller { credential, has_registered_certificate: true, ..caller })
    }

    fn access_key_caller(
        &self,
        handle: model::AccessKeyHandle,
    ) -> Result<Caller, AuthenticationFailure> {
        let it = require_present(view::access_key(self.view, handle)?)?;
        let credential = Some(("access_key", it.aws_id()));
        let mut method = AuthMethod::Machine;
        if let Principal::Token(id) = it.principal {
            let holder = self.token_caller(&require_present(view::token(self.view, id)?)?)?;
            if holder.principal != it.principal {
                // The holder is a login session, so the access key acts as that session's subject.
                self.check_expiry(it.expires_at)?;
                return Ok(Caller { credential, token: None, ..holder });
            }
            method = AuthMethod::Token;
        }
        Ok(Caller {
            credential,
            ..self.holder_caller(it.principal, method, (it.created_at, it.expires_at))?
        })
    }

    /// The caller behind a registered certificate or an access key.
    fn holder_caller(
        &self,
        principal: Principal,
        method: AuthMethod,
        (created_at, expires_at): (Time, Option<Time>),
    ) -> Result<Caller, AuthenticationFailure> {
        self.check_expiry(expires_at)?;
        let mut name = String::new();
        if let Principal::Token(id) = principal {
            // The credential is valid only while its token would be.
            let token = require_present(view::token(self.view, id)?)?;
            self.token_caller(&token)?;
            name = token.name;
        } else if let Principal::Machine(id) = principal {
            self.check_machine(id)?;
        }
        let subject = subject(&principal, &name, method, false);
        Ok(Caller { expires_at, ..self.principal_caller(principal, subject, created_at)? })
    }

    fn issuer_caller(
        &self,
        verified: Arc<VerifiedCredential>,
    ) -> Result<Caller, AuthenticationFailure> {
        let VerifiedCredential { identity, origin, principal, subject, .. } = &*verified;
        require(identity.valid_from <= self.view.now)?;
        self.check_expiry(Some(identity.valid_until))?;
        for digest in &origin.digests {
            if view::denied_credential(self.view, digest)?
                .is_some_and(|it| it.until > self.view.now)
            {
                return Err(AuthenticationFailure::Rejected(CredentialError::Revoked));
            }
        }
        let (_, body) = self.issuer(&origin.issuer)?;
        if let Some(fetching) = body.config.fetching() {
            let fetched = view::jwks_fetch_status(self.view, &origin.issuer)?.succeeded_at;
            let end = fetched.map_or(Time(0), |at| at.plus(fetching.stale_for));
            self.check_expiry(Some(end))
                .or(Err(AuthenticationFailure::Rejected(CredentialError::StaleKeys)))?;
        }
        let caller =
            self.principal_caller(principal.clone(), subject.clone(), identity.issued_at)?;
        Ok(Caller { expires_at: Some(identity.valid_until), verified: Some(verified), ..caller })
    }

    /// Checks that the machine identity or external credential behind a login session is still
    /// trusted. Returns when the external credential was issued or, if there is none, when the
    /// session was created.
    fn check_session(
        &self,
        session: &Session,
        token: &Token,
    ) -> Result<Time, AuthenticationFailure> {
        if let Principal::Machine(id) = session.principal {
            self.check_machine(id)?;
        }
        let Some(origin) = &session.vouched else { return Ok(token.created_at) };
        let (issuer, body) = self.issuer(&origin.issuer)?;
        require(issuer.configured == origin.configured)?;
        let is_current_key = |key| body.keys.iter().any(|it| identity::fingerprint(it) == key);
        require(origin.key.is_none_or(is_current_key))?;
        for digest in &origin.digests {
            let denied = view::denied_credential(self.view, digest)?;
            require(denied.is_none_or(|it| it.until <= token.created_at))?;
        }
        Ok(origin.issued_at.min(token.created_at))
    }

    fn check_not_suspended(&self, id: &CredentialId) -> Result<(), AuthenticationFailure> {
        if self.cache.is_suspended(&self.view.untracked(), id)? {
            return Err(AuthenticationFailure::Rejected(CredentialError::Suspended));
        }
        Ok(())
    }

    fn check_machine(&self, id: MachineId) -> Result<(), AuthenticationFailure> {
        self.check_source(&require_present(view::machine(self.view, id)?)?.source)
    }

    fn check_expiry(&self, end: Option<Time>) -> Result<(), AuthenticationFailure> {
        self.view.expire_at(end);
        require(end.is_none_or(|end| end > self.view.now))
    }

    fn check_source(&self, networks: &[Network]) -> Result<(), AuthenticationFailure> {
        let SourceCheck::At(source) = self.source else { return Ok(()) };
        let is_in = |network: &Network| source.is_some_and(|source| network.contains(source));
        require(networks.is_empty() || networks.iter().any(is_in))
    }

    fn issuer(&self, name: &Name) -> Result<(Issuer, Arc<IssuerBody>), AuthenticationFailure> {
        let issuer = require_present(view::issuer(self.view, name)?)?;
        self.check_not_suspended(&CredentialId::Issuer(name.clone()))?;
        let body = self.cache.issuer(&self.view.untracked(), &issuer)?;
        Ok((issuer, body))
    }

    fn verify_cached(
        &self,
        digest: [u8; 32],
        verify: impl FnOnce() -> Result<VerifiedCredential, AuthenticationFailure>,
    ) -> Result<Arc<VerifiedCredential>, AuthenticationFailure> {
        if let Some(cached) = self.cache.credentials.get(&digest) {
            let issuer = view::issuer(&self.view.untracked(), &cached.origin.issuer)?;
            if issuer.is_some_and(|issuer| issuer.revision == cached.revision) {
                return Ok(cached);
            }
        }
        Ok(self.cache.credentials.put(digest, Arc::new(verify()?)))
    }

    fn jwt(&self, text: &[u8]) -> Result<VerifiedCredential, AuthenticationFailure> {
        let jwt = Jwt::parse(text).map_err(|error| log_rejection(None, error))?;
        let check = |body: &IssuerBody| {
            body.config.jwts().filter(|it| !it.review && it.rules.url == jwt.issuer())?;
            verify_jwt(&jwt, body, self.view.now)
        };
        self.verify_with_issuers(&check, &|| digests(text, jwt.malleated().as_deref()))
    }

    fn certificate(&self, chain: &[Vec<u8>]) -> Result<VerifiedCredential, AuthenticationFailure> {
        require_present(chain.first())?;
        let check = |IssuerBody { config, .. }: &IssuerBody| {
            let CredentialRules::Certificates(rules) = &config.vouches else { return None };
            let checked = identity::verify_chain(chain, rules, &config.patterns, self.view.now);
            Some(checked.map(|identity| (identity, None)))
        };
        // Compute a deny-list digest for every certificate in the chain, so that revoking an
        // intermediate CA also revokes the certificates that it issued.
        let certificate_digests =
            |der: &Vec<u8>| digests(der, identity::malleated_certificate(der).as_deref());
        self.verify_with_issuers(&check, &|| chain.iter().flat_map(certificate_digests).collect())
    }

    /// Tries the issuers in name order until one verifies the credential. `check` returns `None`
    /// for issuers that do not apply.
    fn verify_with_issuers(
        &self,
        check: &dyn Fn(&IssuerBody) -> Option<VerificationResult>,
        digests: &dyn Fn() -> Vec<[u8; 32]>,
    ) -> Result<VerifiedCredential, AuthenticationFailure> {
        let records = self.view.untracked();
        let mut failure = AuthenticationFailure::Unknown;
        for issuer in view::issuers(&records)? {
            let body = self.cache.issuer(&records, &issuer)?;
            match check(&body) {
                None => {}
                Some(Ok(checked)) => {
                    if !self
                        .cache
                        .is_suspended(&records, &CredentialId::Issuer(issuer.name.clone()))?
                    {
                        return Ok(verified_credential(&issuer, &body, checked, digests()));
                    }
                    failure = AuthenticationFailure::Rejected(CredentialError::Suspended);
                }
                Some(Err(error)) => {
                    log_rejection(Some(&issuer.name), error);
                    if error == CredentialError::UnknownKey && body.config.fetching().is_some() {
                        failure = AuthenticationFailure::UnknownSigningKey(issuer.name);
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
) -> Option<VerificationResult> {
    let checked = jwt.verify(&config.jwts()?.rules, config.options(), keys, &config.patterns, now);
    Some(checked.and_then(|(mut identity, key)| {
        if config.kind == IssuerKind::Kubernetes {
            identity = identity::service_account(identity)?;
        }
        Ok((identity, Some(identity::fingerprint(&keys[key]))))
    }))
}

fn verified_credential(
    issuer: &Issuer,
    IssuerBody { config, .. }: &IssuerBody,
    (identity, key): (Identity, Option<[u8; 16]>),
    digests: Vec<[u8; 32]>,
) -> VerifiedCredential {
    let Issuer { revision, name, kind, configured } = issuer.clone();
    let principal = match config.subject_type {
        SubjectType::User => Principal::User(name.clone(), identity.subject.clone()),
        SubjectType::Service => Principal::Service(name.clone(), identity.subject.clone()),
    };
    let subject = issued_subject(
        &principal,
        config,
        &identity.stored_groups(),
        auth_method(kind),
        identity.mfa,
    );
    let origin =
        SessionOrigin { issuer: name, configured, key, digests, issued_at: identity.issued_at };
    VerifiedCredential {
        identity,
        origin,
        principal,
        subject,
        revision,
        groups_recorded: false.into(),
    }
}

pub(crate) fn auth_method(kind: IssuerKind) -> AuthMethod {
    match kind {
        IssuerKind::Jwt | IssuerKind::Kubernetes => AuthMethod::Jwt,
        IssuerKind::Certificate => AuthMethod::Certificate,
    }
}

/// Logs why a credential was rejected, at debug level so that unauthenticated clients cannot flood
/// the log.
fn log_rejection(issuer: Option<&Name>, why: CredentialError) -> AuthenticationFailure {
    tracing::debug!(issuer = issuer.map(Name::as_str), %why, "rejected a credential");
    AuthenticationFailure::Unknown
}

fn require_present<T>(value: Option<T>) -> Result<T, AuthenticationFailure> {
    value.ok_or(AuthenticationFailure::Unknown)
}

fn require(condition: bool) -> Result<(), AuthenticationFailure> {
    require_present(condition.then_some(()))
}
