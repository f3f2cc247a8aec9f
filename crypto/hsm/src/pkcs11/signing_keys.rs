//! Finds users' private keys in a signing token: by name for a new link, and afterwards by public key.
//!
//! Labels and ids only decide which object is examined first. Many tokens keep no public key in a
//! private ECDSA key, and pair it with a public object only by its id. Such a key is identified by a
//! signature of a fixed message, which never leaves this process.

use std::collections::{HashMap, HashSet};
use std::hash::{Hash, Hasher};
use std::time::{Duration, Instant};

use crypto::key::{PublicKey, TokenInput};
use crypto::x509::Chain;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use model_types::limits::TOKEN_OBJECT_MAX;
use model_types::{Encoding, Family, Scheme};

use super::signing_session::{SigningSession, call_error};
use crate::probe::scratch::is_scratch;
use crate::signing::{CallError, Claims, FoundKey, ObjectName};
use crate::spki;

/// How soon a handle is examined again, because a module may give it to another object.
const HANDLE_LIFETIME: Duration = Duration::from_secs(10);
/// Limits how often the search for a missing key makes the other keys sign.
const PROOF_LIFETIME: Duration = Duration::from_hours(1);
const PROOF_MESSAGE: &[u8] = b"strongroom identifies this key";
const PRIVATE: &[ObjectClass] = &[ObjectClass::PRIVATE_KEY];
const PUBLIC: &[ObjectClass] = &[ObjectClass::PUBLIC_KEY, ObjectClass::CERTIFICATE];

/// What the sessions have learned about a token's keys.
#[derive(Default)]
pub(super) struct KnownKeys {
    by_spki: HashMap<Vec<u8>, (TokenKey, Instant)>,
    /// Each key's signature of [`PROOF_MESSAGE`].
    proofs: HashMap<TokenKey, (Vec<u8>, Instant)>,
}

#[derive(Clone, Eq, PartialEq)]
pub(super) struct TokenKey {
    pub(super) handle: ObjectHandle,
    pub(super) needs_pin: bool,
    id: Vec<u8>,
    label: String,
}

impl Hash for TokenKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.handle.handle().hash(state);
    }
}

impl TokenKey {
    fn name(&self) -> ObjectName {
        ObjectName { id: self.id.clone(), label: Some(self.label.clone()) }
    }

    fn has_id_or_label(&self, name: &ObjectName) -> bool {
        (!name.id.is_empty() && self.id == name.id) || name.label.as_ref() == Some(&self.label)
    }
}

impl SigningSession<'_> {
    /// Describes the only private key with this name.
    pub(super) fn describe(&self, name: &ObjectName) -> Result<FoundKey, CallError> {
        let key = self.find_named(name)?;
        self.check_label(&key)?;
        if key.id.len().max(key.label.len()) > TOKEN_OBJECT_MAX {
            let reason =
                format!("the key's label and id must have at most {TOKEN_OBJECT_MAX} bytes");
            return Err(CallError::Refused(reason));
        }
        let spki = self.public_key(&key)?;
        let flag = |kind| self.flag(key.handle, kind);
        let claims = Claims {
            local: flag(AttributeType::Local)?,
            sensitive: flag(AttributeType::Sensitive)?,
            always_sensitive: flag(AttributeType::AlwaysSensitive)?,
            extractable: flag(AttributeType::Extractable)?,
            never_extractable: flag(AttributeType::NeverExtractable)?,
        };
        // tpm2-pkcs11 pads these fields with zero bytes.
        let info = &self.token.info;
        let device_model = format!("{} {}", info.manufacturer_id(), info.model()).replace('\0', "");
        let device_serial = info.serial_number().replace('\0', "");
        Ok(FoundKey { id: key.id, label: key.label, spki, claims, device_serial, device_model })
    }

    /// A key that `objects` excludes gives the same error as one that does not exist.
    fn find_named(&self, name: &ObjectName) -> Result<TokenKey, CallError> {
        let mut filter = Vec::new();
        filter.extend((!name.id.is_empty()).then(|| Attribute::Id(name.id.clone())));
        filter.extend(name.label.clone().map(|label| Attribute::Label(label.into_bytes())));
        let handles = self.search(ObjectClass::PRIVATE_KEY, &filter)?;
        let keys = handles.into_iter().map(|handle| self.read_key(handle));
        let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
        keys.retain(|key| self.is_listed(Some(&key.label)));
        let wanted = match &name.label {
            Some(label) => format!("the label {label:?}"),
            None => format!("the id {}", hex::encode(&name.id)),
        };
        match keys.len() {
            1 => Ok(keys.remove(0)),
            0 if self.is_listed(name.label.as_ref()) => {
                Err(CallError::Missing(format!("no private key has {wanted}")))
            }
            0 => Err(CallError::Denied(format!(
                "no private key has {wanted}, or the token's `objects` do not include it"
            ))),
            _ => Err(CallError::Refused(format!("several private keys have {wanted}"))),
        }
    }

    fn public_key(&self, key: &TokenKey) -> Result<Vec<u8>, CallError> {
        let kind = self.attribute(key.handle, AttributeType::KeyType)?;
        if ![KeyType::RSA, KeyType::EC].iter().any(|known| kind == Some(Attribute::KeyType(*known)))
        {
            return Err(CallError::Refused("only RSA and ECDSA keys can be linked".into()));
        }
        if let Some(spki) = self.read_spki(key.handle)? {
            return Ok(spki);
        }
        let found = self.find_map(PUBLIC, &key.name(), |object| {
            let Some(spki) = self.read_public_object(object)? else { return Ok(None) };
            Ok(self.has_public_key(key, &spki)?.then_some(spki))
        })?;
        found.ok_or_else(|| {
            self.token.cache().keys.proofs.remove(key);
            CallError::Refused("the token has no public key or certificate for this key".into())
        })
    }

    /// Returns a private key that has the public key `spki` and may sign. The search starts with
    /// `name`, which the key had when it was linked.
    pub(super) fn locate(&self, name: &ObjectName, spki: &[u8]) -> Result<TokenKey, CallError> {
        let known = self.token.cache().keys.by_spki.get(spki).cloned();
        let mut found = None;
        if let Some((key, examined_at)) = known {
            // The label decides whether the key may be used, so it is read every time.
            if examined_at.elapsed() < HANDLE_LIFETIME
                && self.label(key.handle).is_ok_and(|label| label == key.label)
            {
                return Ok(key);
            }
            found = self.examine(key.handle, spki, |_, _| {})?;
        }
        let key = found.map_or_else(|| self.search_all(name, spki), Ok)?;
        self.token.cache().keys.by_spki.insert(spki.to_vec(), (key.clone(), Instant::now()));
        Ok(key)
    }

    /// Signs with a private key that has the public key `spki`. A token may hold several copies of
    /// the key, each limited to some mechanisms, so the others are tried if the first one refuses.
    pub(super) fn locate_and_sign(
        &self,
        name: &ObjectName,
        spki: &[u8],
        input: &TokenInput,
    ) -> Result<Vec<u8>, CallError> {
        let first = self.locate(name, spki)?;
        let refusal = match self.sign(&first, input) {
            Err(refusal @ CallError::Refused(_)) => refusal,
            result => return result,
        };
        let signature = self.find_map(PRIVATE, name, |handle| {
            // Only attributes are compared, because a refused request must not make other keys sign.
            if handle == first.handle || self.compare_attributes(handle, spki) != Ok(Some(true)) {
                return Ok(None);
            }
            let Some(copy) = self.examine(handle, spki, |_, _| {})? else { return Ok(None) };
            match self.sign(&copy, input) {
                Ok(signature) => {
                    self.token.cache().keys.by_spki.insert(spki.to_vec(), (copy, Instant::now()));
                    Ok(Some(signature))
                }
                Err(CallError::Refused(_)) => Ok(None),
                Err(error) => Err(error),
            }
        })?;
        signature.ok_or(refusal)
    }

    fn search_all(&self, name: &ObjectName, spki: &[u8]) -> Result<TokenKey, CallError> {
        self.token.cache().keys.by_spki.remove(spki);
        // The private key most likely has the name of its public object, so no other key need sign.
        let public = self.find_map(PUBLIC, name, |object| {
            let is_same = self.read_public_object(object)?.is_some_and(|found| found == spki);
            is_same.then(|| self.read_key(object).map(|public| public.name())).transpose()
        })?;
        let name = public.as_ref().unwrap_or(name);
        let hint = if self.is_listed(None) { "" } else { ", which `objects` may exclude now" };
        let mut failure = None;
        let found = self.find_map(PRIVATE, name, |handle| {
            self.examine(handle, spki, |key, error| {
                if !key.has_id_or_label(name) {
                    return;
                }
                if public.is_some() {
                    // One wrong signature must not disqualify the likely key for long.
                    self.token.cache().keys.proofs.remove(key);
                }
                let label = &key.label;
                let replaced =
                    format!("the object {label:?} is no longer the key that was linked{hint}");
                failure = error.or(failure.take()).or(Some(CallError::Missing(replaced)));
            })
        })?;
        let missing = "no private key that may be used has the public key that was linked";
        found.ok_or_else(|| failure.unwrap_or_else(|| CallError::Missing(missing.into())))
    }

    /// Returns the key if it can sign for `spki`. Otherwise calls `on_unfit`, and passes an error if
    /// this may be the right key but cannot be used. Fails only if the search cannot continue.
    fn examine(
        &self,
        handle: ObjectHandle,
        spki: &[u8],
        on_unfit: impl FnOnce(&TokenKey, Option<CallError>),
    ) -> Result<Option<TokenKey>, CallError> {
        let key = match self.read_key(handle) {
            Err(CallError::Failed(_)) => return Ok(None),
            key => key?,
        };
        match self.has_public_key(&key, spki) {
            Ok(true) => return Ok(Some(key)),
            Err(error) if error.ends_connection() || error == CallError::NeedsPin => {
                return Err(error);
            }
            result => on_unfit(&key, result.err()),
        }
        Ok(None)
    }

    /// Returns whether `key` belongs to `spki`. Fails if the key is not allowed to sign, unless its
    /// attributes already show that it is another key.
    fn has_public_key(&self, key: &TokenKey, spki: &[u8]) -> Result<bool, CallError> {
        let is_same = self.compare_attributes(key.handle, spki)?;
        if is_same == Some(false) {
            return Ok(false);
        }
        self.check_label(key)?;
        if self.flag(key.handle, AttributeType::Sign)? == Some(false) {
            return Err(CallError::Refused("the key's `CKA_SIGN` is false".into()));
        }
        is_same.map_or_else(|| self.compare_signature(key, spki), Ok)
    }

    /// Returns `None` if the private key's own attributes do not tell whether it belongs to `spki`.
    fn compare_attributes(
        &self,
        key: ObjectHandle,
        spki: &[u8],
    ) -> Result<Option<bool>, CallError> {
        if let Some(own) = self.read_spki(key)? {
            return Ok(Some(own == spki));
        }
        let is_in_spki = |part: Vec<u8>| spki.windows(part.len()).any(|window| window == part);
        if let Some(modulus) = self.bytes(key, AttributeType::Modulus)? {
            return Ok(Some(is_in_spki(modulus)));
        }
        let is_same_curve = self.bytes(key, AttributeType::EcParams)?.map(is_in_spki);
        Ok(is_same_curve.filter(|is_same| !is_same))
    }

    fn compare_signature(&self, key: &TokenKey, spki: &[u8]) -> Result<bool, CallError> {
        let public = linkable_public_key(spki)?;
        let algorithm = public.algorithm();
        let is_rsa = algorithm.family() == Family::Rsa;
        let scheme = if is_rsa { Scheme::RsaPkcs1Sha256 } else { algorithm.signing_schemes()[0] };
        let pending = public.prepare_message_signature(scheme, PROOF_MESSAGE, Encoding::Raw);
        let pending = pending.map_err(|error| CallError::Failed(error.to_string()))?;
        let known = self.token.cache().keys.proofs.get(key).cloned();
        if let Some((proof, _)) = known.filter(|(_, made_at)| made_at.elapsed() < PROOF_LIFETIME) {
            return Ok(pending.finish(&proof).is_some());
        }
        let proof = self.sign(key, pending.input())?;
        let is_same = pending.finish(&proof).is_some();
        let proofs = &mut self.token.cache().keys.proofs;
        proofs.retain(|_, (_, made_at)| made_at.elapsed() < PROOF_LIFETIME);
        proofs.insert(key.clone(), (proof, Instant::now()));
        Ok(is_same)
    }

    fn check_label(&self, TokenKey { label, .. }: &TokenKey) -> Result<(), CallError> {
        if label.starts_with("strongroom/") || is_scratch(label.as_bytes()) {
            return Err(CallError::node_key());
        }
        if !self.is_listed(Some(label)) {
            let reason = "the token's `objects` do not include the key's present label";
            return Err(CallError::Denied(reason.into()));
        }
        Ok(())
    }

    /// Whether `objects` allows this label. For `None`, whether it allows every label.
    fn is_listed(&self, label: Option<&String>) -> bool {
        let objects = self.token.setup.objects.as_ref();
        objects.is_none_or(|objects| label.is_some_and(|label| objects.contains(label)))
    }

    /// Returns the first result of `visit` for the objects of these classes, starting with those that
    /// have the id or label of `name`.
    fn find_map<T>(
        &self,
        classes: &[ObjectClass],
        name: &ObjectName,
        mut visit: impl FnMut(ObjectHandle) -> Result<Option<T>, CallError>,
    ) -> Result<Option<T>, CallError> {
        let id = (!name.id.is_empty()).then(|| Attribute::Id(name.id.clone()));
        let label = name.label.clone().filter(|label| !label.is_empty());
        let label = label.map(|label| Attribute::Label(label.into_bytes()));
        let both = id.clone().zip(label.clone()).map(|both| <[_; 2]>::from(both).to_vec());
        let filters = both.into_iter().chain(id.into_iter().chain(label).map(|one| vec![one]));
        let mut visited = HashSet::new();
        for filter in filters.chain([Vec::new()]) {
            for class in classes {
                let objects = match self.search(*class, &filter) {
                    // Some tokens store no certificates, or search only for labels that they allow.
                    Err(CallError::Refused(_)) => continue,
                    objects => objects?,
                };
                for object in objects.into_iter().filter(|object| visited.insert(object.handle())) {
                    if let Some(found) = visit(object)? {
                        return Ok(Some(found));
                    }
                    (self.report_progress)();
                }
            }
        }
        Ok(None)
    }

    fn search(
        &self,
        class: ObjectClass,
        filter: &[Attribute],
    ) -> Result<Vec<ObjectHandle>, CallError> {
        let template = [&[Attribute::Class(class), Attribute::Token(true)], filter].concat();
        self.raw.find_objects(&template).map_err(call_error)
    }

    fn read_key(&self, handle: ObjectHandle) -> Result<TokenKey, CallError> {
        Ok(TokenKey {
            handle,
            needs_pin: self.flag(handle, AttributeType::AlwaysAuthenticate)? == Some(true),
            id: self.bytes(handle, AttributeType::Id)?.unwrap_or_default(),
            label: self.label(handle)?,
        })
    }

    fn label(&self, object: ObjectHandle) -> Result<String, CallError> {
        let label = self.bytes(object, AttributeType::Label)?.unwrap_or_default();
        Ok(String::from_utf8_lossy(&label).into_owned())
    }

    /// Returns the `SubjectPublicKeyInfo` of a public key or a certificate.
    fn read_public_object(&self, object: ObjectHandle) -> Result<Option<Vec<u8>>, CallError> {
        if let Some(spki) = self.read_spki(object)? {
            return Ok(Some(spki));
        }
        let der = self.bytes(object, AttributeType::Value)?.unwrap_or_default();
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
}

/// Parses a `SubjectPublicKeyInfo`, and fails unless keys of its algorithm can be linked.
pub fn linkable_public_key(spki: &[u8]) -> Result<PublicKey, CallError> {
    PublicKey::algorithm_of(spki)
        .filter(|algorithm| matches!(algorithm.family(), Family::Rsa | Family::Ecdsa))
        .and_then(|algorithm| PublicKey::from_spki(algorithm, spki))
        .ok_or_else(|| {
            let reason = "a linked key must be RSA with 2048, 3072 or 4096 bits, or ECDSA on \
                          P-256, P-384, P-521 or secp256k1";
            CallError::Refused(reason.into())
        })
}
