//! One session of a signing token: runs the node's calls, checks the token and signs.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crypto::key::{TokenInput, TokenMechanism};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::rsa::{PkcsMgfType, PkcsPssParams};
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session as Raw, SessionState, UserType};
use cryptoki::slot::TokenInfo;
use model_types::HashFunction;

use super::faults::{classify, unusable};
use super::login::Login;
use super::messages::describe;
use super::sign_ffi::finish_signature;
use super::signing_keys::{KnownKeys, TokenKey};
use crate::error::OpenError;
use crate::fault::Fault;
use crate::lock::lock;
use crate::signing::{Call, CallError, Reply, Request, Setup};

/// How often a check lists the keys. A YubiHSM 2 can record each list in its log of 62 entries.
const LIST_INTERVAL: Duration = Duration::from_mins(1);
/// How often a linked key that stays missing makes a module read its keys again.
const RELOAD_INTERVAL: Duration = Duration::from_mins(10);

/// What all sessions of a token share.
pub(super) struct SigningToken {
    pub(super) login: Login,
    pub(super) setup: Setup,
    pub(super) info: TokenInfo,
    /// Whether the module has said that one login covers all sessions, as the standard requires.
    is_login_shared: AtomicBool,
    reloaded_at: Mutex<Option<Instant>>,
    cache: Mutex<HandleCache>,
}

#[derive(Default)]
pub(super) struct HandleCache {
    /// The initialization of the module for which the handles are valid.
    initialization: u64,
    /// The first private key of the last list, and the time of that list.
    listed: Option<(ObjectHandle, Instant)>,
    pub(super) keys: KnownKeys,
}

impl SigningToken {
    pub(super) fn new(login: Login, setup: Setup, info: TokenInfo) -> Self {
        Self {
            login,
            setup,
            info,
            is_login_shared: false.into(),
            reloaded_at: Mutex::default(),
            cache: Mutex::default(),
        }
    }

    pub(super) fn cache(&self) -> MutexGuard<'_, HandleCache> {
        let initialization = self.login.library().initialization();
        let mut cache = lock(&self.cache);
        if cache.initialization != initialization {
            *cache = HandleCache { initialization, ..HandleCache::default() };
        }
        cache
    }

    fn open_session(&self) -> Result<Raw, OpenError> {
        let slot = self.login.ensure()?;
        let context = self.login.library().context();
        // Some releases of CloudHSM's module have no read-only sessions.
        let raw = context.open_ro_session_no_drop(slot);
        let raw = raw.or_else(|_| context.open_rw_session_no_drop(slot)).map_err(unusable)?;
        // NetHSM's module needs a login for each session, although it reports them all as logged in.
        if !self.is_login_shared.load(Ordering::Relaxed) {
            match self.login.repeat(&raw, UserType::User) {
                Ok(true) => {}
                Ok(false) | Err(OpenError::FinalAttempt) => {
                    self.is_login_shared.store(true, Ordering::Relaxed);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(raw)
    }

    /// By default, Google's module reads its keys only when it is initialized. Returns whether it has
    /// now read them again.
    fn reload_keys(&self, call: &Call) -> bool {
        let mut reloaded_at = lock(&self.reloaded_at);
        let is_due = matches!(call, Call::Find(_))
            || reloaded_at.is_none_or(|time| time.elapsed() >= RELOAD_INTERVAL);
        let is_reloaded =
            is_due && self.info.manufacturer_id() == "Google" && self.login.reinitialize().is_ok();
        if is_reloaded {
            *reloaded_at = Some(Instant::now());
        }
        is_reloaded
    }
}

pub(super) struct SigningSession<'a> {
    pub(super) raw: Raw,
    pub(super) token: &'a SigningToken,
    /// Tells the node that the token responds, during a long search.
    pub(super) report_progress: &'a dyn Fn(),
    initialization: u64,
    /// Whether the current call may present the PIN.
    may_use_pin: bool,
}

impl<'a> SigningSession<'a> {
    pub(super) fn open(
        token: &'a SigningToken,
        report_progress: &'a dyn Fn(),
    ) -> Result<Self, OpenError> {
        let initialization = token.login.library().initialization();
        let raw = token.open_session()?;
        let session = Self { raw, token, report_progress, initialization, may_use_pin: false };
        session.list_keys().map_err(|error| OpenError::Unusable { reason: error.to_string() })?;
        Ok(session)
    }

    pub(super) fn run(&mut self, request: &Request) -> Result<Reply, CallError> {
        match self.run_once(request) {
            Err(CallError::Missing(_) | CallError::Denied(_))
                if self.token.reload_keys(&request.call) =>
            {
                self.run_once(request)
            }
            result => result,
        }
    }

    fn run_once(&mut self, Request { call, may_use_pin }: &Request) -> Result<Reply, CallError> {
        let token = self.token;
        let _call = token.login.library().call();
        if self.initialization != token.login.library().initialization() {
            *self = Self::open(token, self.report_progress).map_err(login_error)?;
        }
        self.may_use_pin = *may_use_pin;
        let result = match call {
            Call::Check => return self.check().map(|()| Reply::Healthy),
            Call::Find(name) => self.describe(name).map(|found| Reply::Found(found.into())),
            Call::Locate { object, spki } => self.locate(object, spki).map(|_| Reply::Healthy),
            Call::Sign { object, spki, input } => {
                self.locate_and_sign(object, spki, input).map(Reply::Signed)
            }
        };
        // A failed token often looks like one that lacks a key.
        if let Err(CallError::Missing(_) | CallError::Denied(_) | CallError::Failed(_)) = result {
            self.list_keys()?;
        }
        result
    }

    /// Checks that the token works. To avoid listing its keys more often than [`LIST_INTERVAL`], this
    /// reads a key from the last list instead.
    fn check(&self) -> Result<(), CallError> {
        let listed = self.token.cache().listed.filter(|(_, time)| time.elapsed() < LIST_INTERVAL);
        let is_readable =
            |(key, _)| matches!(self.attribute(key, AttributeType::Class), Ok(Some(_)));
        if listed.is_some_and(is_readable) { self.check_login() } else { self.list_keys() }
    }

    fn check_login(&self) -> Result<(), CallError> {
        let state = self.raw.get_session_info().map_err(token_failure)?.session_state();
        let is_logged_in = matches!(state, SessionState::RoUser | SessionState::RwUser);
        is_logged_in.ok_or_else(|| CallError::TokenFailed("the token has ended the login".into()))
    }

    /// Fails unless the session is logged in and sees a private key. A token whose storage is gone
    /// may list no objects, and report no error.
    fn list_keys(&self) -> Result<(), CallError> {
        self.check_login()?;
        let template = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Token(true)];
        let keys = self.raw.iter_objects_with_cache_size(&template, NonZeroUsize::MIN);
        let first = keys.and_then(|mut keys| keys.next().transpose()).map_err(token_failure)?;
        let first =
            first.ok_or_else(|| CallError::TokenFailed("the token shows no private key".into()))?;
        self.token.cache().listed = Some((first, Instant::now()));
        Ok(())
    }

    pub(super) fn sign(&self, key: &TokenKey, input: &TokenInput) -> Result<Vec<u8>, CallError> {
        let mechanism = mechanism(input.mechanism)?;
        if !key.needs_pin {
            return self.raw.sign(&mechanism, key.handle, &input.data).map_err(call_error);
        }
        if !self.may_use_pin {
            return Err(CallError::NeedsPin);
        }
        self.raw.sign_init(&mechanism, key.handle).map_err(call_error)?;
        let login = match self.token.login.repeat(&self.raw, UserType::ContextSpecific) {
            Err(error) if error.is_pin_error() => return Err(login_error(error)),
            login => login,
        };
        // After another failure of the login, this ends the operation, so the session stays usable.
        let signature = finish_signature(&self.token.setup.module, &self.raw, &input.data);
        signature.map_err(|error| match login {
            Ok(_) => call_error(error),
            Err(cause) => CallError::Failed(cause.to_string()),
        })
    }

    /// Returns `None` if the object lacks the attribute.
    pub(super) fn flag(
        &self,
        object: ObjectHandle,
        kind: AttributeType,
    ) -> Result<Option<bool>, CallError> {
        Ok(self.attribute(object, kind)?.as_ref().map(is_true))
    }

    /// Returns `None` if the object lacks the attribute, or has an empty one.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other attribute is read as bytes")]
    pub(super) fn bytes(
        &self,
        object: ObjectHandle,
        kind: AttributeType,
    ) -> Result<Option<Vec<u8>>, CallError> {
        let bytes = self.attribute(object, kind)?.and_then(|attribute| match attribute {
            Attribute::Id(bytes)
            | Attribute::Label(bytes)
            | Attribute::Value(bytes)
            | Attribute::Modulus(bytes)
            | Attribute::PublicExponent(bytes)
            | Attribute::EcPoint(bytes)
            | Attribute::EcParams(bytes)
            | Attribute::PublicKeyInfo(bytes) => Some(bytes),
            _ => None,
        });
        Ok(bytes.filter(|bytes| !bytes.is_empty()))
    }

    pub(super) fn attribute(
        &self,
        object: ObjectHandle,
        kind: AttributeType,
    ) -> Result<Option<Attribute>, CallError> {
        match self.raw.get_attributes(object, &[kind]).map_err(call_error) {
            Ok(mut attributes) => Ok(attributes.pop()),
            Err(CallError::Refused(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn is_true(attribute: &Attribute) -> bool {
    matches!(
        attribute,
        Attribute::Local(true)
            | Attribute::Sign(true)
            | Attribute::AlwaysAuthenticate(true)
            | Attribute::Sensitive(true)
            | Attribute::AlwaysSensitive(true)
            | Attribute::Extractable(true)
            | Attribute::NeverExtractable(true)
    )
}

fn mechanism(mechanism: TokenMechanism) -> Result<Mechanism<'static>, CallError> {
    let (hash, salt_bytes) = match mechanism {
        TokenMechanism::RsaPkcs1 => return Ok(Mechanism::RsaPkcs),
        TokenMechanism::Ecdsa => return Ok(Mechanism::Ecdsa),
        TokenMechanism::RsaPss { hash, salt_bytes } => (hash, salt_bytes),
    };
    let (hash_alg, mgf) = match hash {
        HashFunction::Sha1 => (MechanismType::SHA1, PkcsMgfType::MGF1_SHA1),
        HashFunction::Sha224 => (MechanismType::SHA224, PkcsMgfType::MGF1_SHA224),
        HashFunction::Sha256 => (MechanismType::SHA256, PkcsMgfType::MGF1_SHA256),
        HashFunction::Sha384 => (MechanismType::SHA384, PkcsMgfType::MGF1_SHA384),
        HashFunction::Sha512 => (MechanismType::SHA512, PkcsMgfType::MGF1_SHA512),
        HashFunction::Sha3_224
        | HashFunction::Sha3_256
        | HashFunction::Sha3_384
        | HashFunction::Sha3_512 => {
            return Err(CallError::Refused(format!("a linked key cannot use PSS with {hash}")));
        }
    };
    let s_len = std::ffi::c_ulong::from(salt_bytes).into();
    Ok(Mechanism::RsaPkcsPss(PkcsPssParams { hash_alg, mgf, s_len }))
}

#[expect(clippy::needless_pass_by_value, reason = "reads well in map_err")]
fn login_error(error: OpenError) -> CallError {
    let failure =
        if error == OpenError::WrongPin { CallError::PinRejected } else { CallError::TokenFailed };
    failure(error.to_string())
}

#[expect(clippy::needless_pass_by_value, reason = "reads well in map_err")]
fn token_failure(error: Error) -> CallError {
    CallError::TokenFailed(describe(&error))
}

#[expect(clippy::needless_pass_by_value, reason = "reads well in map_err")]
pub(super) fn call_error(error: Error) -> CallError {
    let reason = describe(&error);
    // Google's module binds each key to one hash function, and so refuses other digests.
    if let Error::Pkcs11(RvError::DataInvalid | RvError::DataLenRange, _) = error {
        return CallError::Refused(reason);
    }
    match classify(&error) {
        Fault::Permanent(_) => CallError::Refused(reason),
        Fault::Session(_) => CallError::TokenFailed(reason),
        Fault::Missing(_)
        | Fault::SessionLimit(_)
        | Fault::Login(_)
        | Fault::Device(_)
        | Fault::Mismatch(_)
        | Fault::DecryptFailed(_) => CallError::Failed(reason),
    }
}
