//! KEKs that stay inside the device, which performs the encryption itself. Object handles are
//! cached.

use std::collections::HashMap;

use crypto::kek_wrap::{self, OaepHash};
use crypto::{GcmCiphertext, SecretBytes};
use cryptoki::error::Error;
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, ObjectClass, ObjectHandle};

use super::faults::{classify, classify_decrypt_error, is_stale, retry_ambiguous};
use super::messages::describe;
use super::objects::{TokenObjects, destroy_own};
use super::profile::{IvSource, KekLocation};
use super::templates::diagnosis::name_attribute;
use super::templates::kek as template;
use super::templates::object::{self, ObjectLifetime};
use super::templates::optional;
use super::{cipher, random, shares};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::canary;
use crate::keys::{GeneratedKek, KekId};

#[derive(Default)]
pub(super) struct DeviceKeks {
    handles: HashMap<KekId, ObjectHandle>,
}

/// Generates a KEK inside the HSM, wraps it to each recipient's RSA public key, and destroys the
/// original, so that only the wrapped copies remain.
pub(super) fn generate_kek(
    objects: &TokenObjects,
    iv_source: IvSource,
    kek: KekId,
    recipients: &[Vec<u8>],
) -> Result<GeneratedKek, Fault> {
    let raw = objects.raw();
    check_can_encrypt(iv_source)?;
    random::check_generator(raw)?;
    let template = template::generated(kek, &objects.profile());
    let generate =
        |[template]: [Vec<Attribute>; 1]| raw.generate_key(&Mechanism::AesKeyGen, &template);
    let key = optional::create([&template], generate, |key| drop(destroy_own(raw, key, kek)))?;
    let created = wrap_for_recipients(objects, iv_source, kek, key, recipients);
    // The generated KEK is extractable, so it must not stay in the HSM. If destroying it fails,
    // report the session as broken. The worker then closes the session, which also destroys the
    // KEK.
    match destroy_own(raw, key, kek) {
        Ok(()) => created,
        Err(error) => Err(Fault::Session(describe(&error))),
    }
}

fn wrap_for_recipients(
    objects: &TokenObjects,
    iv_source: IvSource,
    kek: KekId,
    key: ObjectHandle,
    recipients: &[Vec<u8>],
) -> Result<GeneratedKek, Fault> {
    let hash = OaepHash::Sha1;
    let wrap = |recipient: &Vec<u8>| {
        let wrapped = shares::wrap_to(objects.raw(), hash, recipient, key)?;
        Ok::<_, Fault>(kek_wrap::assemble(hash, &wrapped))
    };
    let shares = recipients.iter().map(wrap).collect::<Result<_, _>>()?;
    let canary = seal(objects, iv_source, key, &canary::plaintext(), &canary::aad(kek));
    Ok(GeneratedKek { shares, canary: canary.map_err(|error| classify(&error))?.to_bytes() })
}

/// Finds all objects with this KEK's ID. Nodes that share a token may each have stored a copy
/// concurrently.
pub(super) fn find(objects: &TokenObjects, kek: KekId) -> Result<Vec<ObjectHandle>, Fault> {
    objects.find_all(&object::search(ObjectClass::SECRET_KEY, kek.0.to_vec()))
}

/// Unwraps a KEK into a session object, verifies it, and destroys it again.
pub(super) fn check_share(
    objects: &TokenObjects,
    node: &str,
    kek: KekId,
    share: &[u8],
    canary: &[u8],
) -> Result<(), Fault> {
    let trial = unwrap_share(objects, node, kek, share, ObjectLifetime::Session)?;
    let checked = check_canary(objects, trial, kek, canary);
    destroy_own(objects.raw(), trial, kek).map_err(|error| classify(&error))?;
    checked
}

impl DeviceKeks {
    pub(super) fn import(
        &mut self,
        objects: &TokenObjects,
        node: &str,
        kek: KekId,
        share: &[u8],
        canary: &[u8],
    ) -> Result<(), Fault> {
        let existing = find(objects, kek)?;
        if !existing.is_empty() {
            return existing
                .into_iter()
                .try_for_each(|existing| check_canary(objects, existing, kek, canary));
        }
        // Verify the share first, so that not even a crash leaves a KEK from a wrong share behind.
        check_share(objects, node, kek, share, canary)?;
        let stored = unwrap_share(objects, node, kek, share, ObjectLifetime::Token)?;
        match check_canary(objects, stored, kek, canary) {
            Err(Fault::Permanent(HsmError::BadShare(_))) => {
                destroy_own(objects.raw(), stored, kek).map_err(|error| classify(&error))?;
                return Err(Fault::Mismatch("a KEK that it had just stored was wrong"));
            }
            checked => checked?,
        }
        self.handle(objects, kek).map(drop)
    }

    pub(super) fn destroy(&mut self, objects: &TokenObjects, kek: KekId) -> Result<(), Fault> {
        self.handles.remove(&kek);
        find(objects, kek)?.into_iter().try_for_each(|key| objects.destroy_kek(key, kek))
    }

    pub(super) fn wrap(
        &mut self,
        objects: &TokenObjects,
        iv_source: IvSource,
        kek: KekId,
        key: &SecretBytes,
        aad: &[u8],
    ) -> Result<GcmCiphertext, Fault> {
        check_can_encrypt(iv_source)?;
        let wrapped =
            self.with_handle(objects, kek, |kek| seal(objects, iv_source, kek, key, aad))?;
        wrapped.map_err(|error| classify(&error))
    }

    pub(super) fn unwrap(
        &mut self,
        objects: &TokenObjects,
        kek: KekId,
        sealed: &GcmCiphertext,
        aad: &[u8],
    ) -> Result<SecretBytes, Fault> {
        let open = |kek| cipher::open(objects.raw(), kek, sealed, aad);
        self.with_handle(objects, kek, open)?.map_err(|error| classify_decrypt_error(&error))
    }

    /// Runs `attempt` with the KEK's cached handle. If the handle is stale, looks the KEK up again
    /// and retries once.
    fn with_handle<T>(
        &mut self,
        objects: &TokenObjects,
        kek: KekId,
        attempt: impl Fn(ObjectHandle) -> Result<T, Error>,
    ) -> Result<Result<T, Error>, Fault> {
        match attempt(self.handle(objects, kek)?) {
            Err(error) if is_stale(&error) => {
                self.handles.remove(&kek);
                Ok(attempt(self.handle(objects, kek)?))
            }
            done => Ok(done),
        }
    }

    /// Returns the KEK's object handle. Rejects a KEK with unsafe attributes.
    fn handle(&mut self, objects: &TokenObjects, kek: KekId) -> Result<ObjectHandle, Fault> {
        if let Some(handle) = self.handles.get(&kek) {
            return Ok(*handle);
        }
        let handles = find(objects, kek)?;
        let handle = *handles.first().ok_or(Fault::Missing(HsmError::NoSuchKek(kek)))?;
        if !handles[1..].iter().all(|other| are_equal(objects, handle, *other)) {
            let reason = "the token has different keys under the id of one KEK".to_owned();
            return Err(Fault::Permanent(HsmError::Refused(reason)));
        }
        objects.check_attributes(handle, "the KEK", &template::expected(&objects.profile()))?;
        self.handles.insert(kek, handle);
        Ok(handle)
    }
}

/// Tests whether two key objects are equal by encrypting with one and decrypting with the other.
fn are_equal(objects: &TokenObjects, one: ObjectHandle, other: ObjectHandle) -> bool {
    let KekLocation::Device(iv_source) = objects.shared().kek_location() else { return false };
    let raw = objects.raw();
    let aad = b"equal";
    // Encryption is disabled on an HSM that repeats IVs, so the two keys cannot be compared there.
    // Treat them as equal: such an HSM only decrypts, so nothing can get encrypted under the wrong
    // key.
    let Ok(sealed) = cipher::seal(raw, iv_source, one, b"strongroom", aad) else {
        return iv_source == IvSource::Repeated;
    };
    cipher::open(raw, other, &sealed, aad).is_ok()
}

fn check_can_encrypt(iv_source: IvSource) -> Result<(), Fault> {
    if iv_source == IvSource::Repeated {
        let reason =
            "it uses an IV twice, so no key is wrapped with it: replace the token".to_owned();
        return Err(Fault::Permanent(HsmError::Refused(reason)));
    }
    Ok(())
}

fn unwrap_share(
    objects: &TokenObjects,
    node: &str,
    kek: KekId,
    share: &[u8],
    lifetime: ObjectLifetime,
) -> Result<ObjectHandle, Fault> {
    let profile = objects.profile();
    let template = template::imported(kek, lifetime, &profile, profile.unwrap);
    let unwrap = |template: &[Attribute]| {
        shares::open(objects, node, share, |oaep, private, ciphertext| {
            objects.raw().unwrap_key(oaep, private, ciphertext, template)
        })
    };
    let works =
        |[template]: [Vec<Attribute>; 1]| unwrap(&template).map(|key| objects.destroy(key)).is_ok();
    unwrap(&template).map_err(|fault| name_attribute(fault, [&template], works))
}

fn check_canary(
    objects: &TokenObjects,
    key: ObjectHandle,
    kek: KekId,
    canary: &[u8],
) -> Result<(), Fault> {
    let bad = || Fault::Permanent(HsmError::BadShare("it does not decrypt the canary".to_owned()));
    let canary = canary::parse(canary).ok_or_else(bad)?;
    let plaintext =
        retry_ambiguous(|| cipher::open(objects.raw(), key, &canary, &canary::aad(kek)));
    match plaintext.map_err(|error| classify_decrypt_error(&error)) {
        Ok(plaintext) if canary::matches_plaintext(&plaintext) => Ok(()),
        Ok(_) | Err(Fault::DecryptFailed(_)) => Err(bad()),
        Err(fault) => Err(fault),
    }
}

fn seal(
    objects: &TokenObjects,
    iv_source: IvSource,
    kek: ObjectHandle,
    key: &SecretBytes,
    aad: &[u8],
) -> Result<GcmCiphertext, Error> {
    key.expose(|key| cipher::seal(objects.raw(), iv_source, kek, key, aad))
}
