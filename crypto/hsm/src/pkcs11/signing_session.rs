//! One session of a signing token: finds users' private keys, describes them and signs with them.

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use crypto::key::{TokenInput, TokenMechanism};
use crypto::x509::Chain;
use cryptoki::error::Error;
use cryptoki::mechanism::rsa::{PkcsMgfType, PkcsPssParams};
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session as Raw, SessionState};
use cryptoki::slot::TokenInfo;
use model_types::HashFunction;
use model_types::limits::TOKEN_OBJECT_MAX;

use super::faults::{classify, is_stale};
use super::messages::describe;
use crate::fault::Fault;
use crate::probe::scratch::is_scratch;
use crate::signing::{Call, CallError, Claims, FoundKey, ObjectName, Reply};
use crate::spki;

/// How soon a session notices that a key has got another id or label.
const HANDLE_LIFETIME: Duration = Duration::from_secs(10);

pub(super) struct SigningSession<'a> {
    raw: Raw,
    token: &'a TokenInfo,
    allowed_labels: Option<&'a [String]>,
    /// The keys whose label and public key have been checked, by their name and public key.
    handles: HashMap<(ObjectName, Vec<u8>), (ObjectHandle, Instant)>,
}

/// A private key that may be used.
struct PrivateKey {
    handle: ObjectHandle,
    id: Vec<u8>,
    label: String,
}

impl<'a> SigningSession<'a> {
    pub(super) fn new(
        raw: Raw,
        token: &'a TokenInfo,
        allowed_labels: Option<&'a [String]>,
    ) -> Self {
        Self { raw, token, allowed_labels, handles: HashMap::new() }
    }

    pub(super) fn run(&mut self, call: &Call) -> Result<Reply, CallError> {
        let result = match call {
            Call::Check => {
                return self.check().map(|()| Reply::Healthy);
            }
            Call::Find(name) => self.describe(name).map(|found| Reply::Found(found.into())),
            Call::Sign { object, spki, input } => self.sign(object, spki, input).map(Reply::Signed),
        };
        // A failed token often looks like one that lacks a key.
        if let Err(CallError::Missing(_) | CallError::Failed(_)) = result {
            self.check()?;
        }
        result
    }

    /// Fails unless the session is logged in and sees a private key. A token whose storage is gone
    /// may list no objects, and report no error.
    pub(super) fn check(&self) -> Result<(), CallError> {
        let failed = |error| CallError::TokenFailed(describe(&error));
        let state = self.raw.get_session_info().map_err(failed)?.session_state();
        if !matches!(state, SessionState::RoUser | SessionState::RwUser) {
            return Err(CallError::TokenFailed("the token has ended the login".into()));
        }
        let template = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Token(true)];
        let keys = self.raw.iter_objects_with_cache_size(&template, NonZeroUsize::MIN);
        let first = keys.and_then(|mut keys| keys.next().transpose());
        let first = first.map_err(failed)?;
        first
            .map(drop)
            .ok_or_else(|| CallError::TokenFailed("the token shows no private key".into()))
    }

    fn describe(&self, name: &ObjectName) -> Result<FoundKey, CallError> {
        let key = self.find(name)?;
        let spki = self.public_key(&key)?.ok_or_else(|| {
            CallError::Refused(
                "the token has no public key or certificate with this key's id".into(),
            )
        })?;
        let flag = |kind| {
            let attribute = self.attribute(key.handle, kind)?;
            Ok::<_, CallError>(attribute.map(|attribute| is_true(&attribute)))
        };
        let claims = Claims {
            local: flag(AttributeType::Local)?,
            sensitive: flag(AttributeType::Sensitive)?,
            always_sensitive: flag(AttributeType::AlwaysSensitive)?,
            extractable: flag(AttributeType::Extractable)?,
            never_extractable: flag(AttributeType::NeverExtractable)?,
        };
        // tpm2-pkcs11 pads these fields with zero bytes.
        let model = format!("{} {}", self.token.manufacturer_id(), self.token.model());
        let device_model = model.replace('\0', "");
        let device_serial = self.token.serial_number().replace('\0', "");
        Ok(FoundKey { id: key.id, label: key.label, spki, claims, device_serial, device_model })
    }

    fn sign(
        &mut self,
        name: &ObjectName,
        spki: &[u8],
        input: &TokenInput,
    ) -> Result<Vec<u8>, CallError> {
        let mechanism = mechanism(input.mechanism)?;
        let cache_key = (name.clone(), spki.to_vec());
        if let Some((handle, found_at)) = self.handles.get(&cache_key)
            && found_at.elapsed() < HANDLE_LIFETIME
        {
            match self.raw.sign(&mechanism, *handle, &input.data) {
                Err(error) if is_stale(&error) => self.handles.remove(&cache_key),
                result => return result.map_err(call_error),
            };
        }
        let key = self.find(name)?;
        if self.public_key(&key)?.is_some_and(|found| found != spki) {
            let reason = format!("the object {:?} is no longer the key that was linked", key.label);
            return Err(CallError::Missing(reason));
        }
        self.handles.insert(cache_key, (key.handle, Instant::now()));
        self.raw.sign(&mechanism, key.handle, &input.data).map_err(call_error)
    }

    fn find(&self, name: &ObjectName) -> Result<PrivateKey, CallError> {
        let wanted = match &name.label {
            Some(label) if name.id.is_empty() => format!("the label {label:?}"),
            Some(_) | None => format!("the id {}", hex::encode(&name.id)),
        };
        let handle = match self.search(ObjectClass::PRIVATE_KEY, name)?[..] {
            [] => return Err(CallError::Missing(format!("no private key has {wanted}"))),
            [handle] => handle,
            _ => return Err(CallError::Refused(format!("several private keys have {wanted}"))),
        };
        let id = self.bytes(handle, AttributeType::Id)?.unwrap_or_default();
        let label = self.bytes(handle, AttributeType::Label)?.unwrap_or_default();
        if label.starts_with(b"strongroom/") || is_scratch(&label) {
            return Err(CallError::node_key());
        }
        if id.len().max(label.len()) > TOKEN_OBJECT_MAX {
            let reason =
                format!("the key's label and id must have at most {TOKEN_OBJECT_MAX} bytes");
            return Err(CallError::Refused(reason));
        }
        let label = String::from_utf8_lossy(&label).into_owned();
        if self.allowed_labels.is_some_and(|allowed| !allowed.contains(&label)) {
            let reason = format!("the token's `objects` do not include the key with {wanted}");
            return Err(CallError::Denied(reason));
        }
        Ok(PrivateKey { handle, id, label })
    }

    fn search(
        &self,
        class: ObjectClass,
        name: &ObjectName,
    ) -> Result<Vec<ObjectHandle>, CallError> {
        let mut template = vec![Attribute::Class(class), Attribute::Token(true)];
        if !name.id.is_empty() {
            template.push(Attribute::Id(name.id.clone()));
            let found = self.raw.find_objects(&template).map_err(call_error)?;
            if found.len() <= 1 {
                return Ok(found);
            }
        }
        template.extend(name.label.clone().map(|label| Attribute::Label(label.into_bytes())));
        self.raw.find_objects(&template).map_err(call_error)
    }

    /// Returns the key's `SubjectPublicKeyInfo`. Tokens differ in the objects that have it.
    fn public_key(&self, key: &PrivateKey) -> Result<Option<Vec<u8>>, CallError> {
        let kind = self.attribute(key.handle, AttributeType::KeyType)?;
        if ![KeyType::RSA, KeyType::EC].iter().any(|known| kind == Some(Attribute::KeyType(*known)))
        {
            return Err(CallError::Refused("only RSA and ECDSA keys can be linked".into()));
        }
        if let Some(spki) = self.read_spki(key.handle)? {
            return Ok(Some(spki));
        }
        let name = ObjectName { id: key.id.clone(), label: Some(key.label.clone()) };
        if let [public] = self.search(ObjectClass::PUBLIC_KEY, &name)?[..] {
            return self.read_spki(public);
        }
        let [certificate] = self.search(ObjectClass::CERTIFICATE, &name)?[..] else {
            return Ok(None);
        };
        let der = self.bytes(certificate, AttributeType::Value)?.unwrap_or_default();
        Ok(Chain::parse_der(&der).ok().map(|chain| chain.leaf_spki))
    }

    fn read_spki(&self, object: ObjectHandle) -> Result<Option<Vec<u8>>, CallError> {
        let read = |kind| self.bytes(object, kind);
        if let Some(modulus) = read(AttributeType::Modulus)?
            && let Some(exponent) = read(AttributeType::PublicExponent)?
        {
            return Ok(Some(spki::rsa(&modulus, &exponent)));
        }
        if let Some(point) = read(AttributeType::EcPoint)?
            && let Some(parameters) = read(AttributeType::EcParams)?
        {
            return Ok(Some(spki::elliptic_curve(&parameters, &point)));
        }
        read(AttributeType::PublicKeyInfo)
    }

    /// Returns `None` if the object lacks the attribute, or has an empty one.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other attribute is read as bytes")]
    fn bytes(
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

    fn attribute(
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
fn call_error(error: Error) -> CallError {
    let reason = describe(&error);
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
