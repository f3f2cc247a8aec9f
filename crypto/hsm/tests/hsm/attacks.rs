//! Checks that this crate's templates stop the attacks that extract a KEK from a weakly configured
//! token. The attacker has the PIN, a wrapped KEK and a PKCS#11 tool.
//!
//! 1. Decrypt the wrapped KEK with the node's RSA (enrolment) key, which should only unwrap.
//! 2. Unwrap the KEK to a readable key.
//! 3. Wrap the KEK, or wrap another key with it, and decrypt the result.

use crypto::GcmCiphertext;
use cryptoki::context::Pkcs11;
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::rsa::{PkcsMgfType, PkcsOaepParams, PkcsOaepSource};
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;
use hsm::HsmError;

use super::child::{self, on_every_module};
use super::support::{KEK, PIN, Result, distribute_kek, embedded, token};

on_every_module!(
    "attacks::decrypt_the_share",
    softhsm_does_not_decrypt_a_share,
    kryoptic_does_not_decrypt_a_share
);
on_every_module!(
    "attacks::unwrap_the_share_to_read_it",
    softhsm_does_not_unwrap_a_share_to_a_readable_key,
    kryoptic_does_not_unwrap_a_share_to_a_readable_key
);
on_every_module!(
    "attacks::wrap_with_the_kek_or_the_kek",
    softhsm_wraps_neither_with_a_kek_nor_a_kek,
    kryoptic_wraps_neither_with_a_kek_nor_a_kek
);
on_every_module!(
    "attacks::weaken_attributes",
    softhsm_does_not_weaken_attributes,
    kryoptic_does_not_weaken_attributes
);

/// A token that holds a KEK, the wrapped copy of that KEK, and a logged-in attacker.
struct Scenario {
    attacker: Attacker,
    share: Vec<u8>,
    kek: ObjectHandle,
    enrolment: ObjectHandle,
}

impl Scenario {
    async fn prepare() -> Result<Self> {
        let slot = token("one").open();
        let generated = distribute_kek(KEK, &[(&slot, "one")]).await?;
        slot.close().await;
        let attacker = Attacker::log_in("one")?;
        let kek = attacker.only(&[Attribute::Class(ObjectClass::SECRET_KEY)])?;
        let name = attacker.session.get_attributes(kek, &[AttributeType::Id])?;
        assert_eq!(name, [Attribute::Id(KEK.0.to_vec())], "no session KEK was left behind");
        let enrolment = attacker.only(&[
            Attribute::Class(ObjectClass::PRIVATE_KEY),
            Attribute::Token(true),
            Attribute::Unwrap(true),
        ])?;
        Ok(Self { attacker, share: generated.shares[0][1..].to_vec(), kek, enrolment })
    }

    /// Ends the attack scenario and checks that the HSM slot still opens and holds its KEK.
    async fn end(self) -> Result {
        self.attacker.close()?;
        let slot = token("one").open();
        slot.node_keys("one").await?;
        assert!(slot.has_kek(KEK).await?);
        slot.close().await;
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn decrypt_the_share() -> Result {
    let scenario = Scenario::prepare().await?;
    let Scenario { attacker, share, enrolment, .. } = &scenario;
    attacker.assert_denied(|session| session.decrypt(&oaep(), *enrolment, share));
    attacker.assert_denied(|session| {
        session.update_attributes(*enrolment, &[Attribute::Decrypt(true)])
    });
    attacker.assert_denied(|session| session.decrypt(&oaep(), *enrolment, share));
    attacker.assert_denied(|session| session.sign(&Mechanism::RsaPkcs, *enrolment, b"message"));
    scenario.end().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn unwrap_the_share_to_read_it() -> Result {
    let scenario = Scenario::prepare().await?;
    let Scenario { attacker, share, enrolment, .. } = &scenario;
    attacker.assert_denied(|session| session.unwrap_key(&oaep(), *enrolment, share, &readable()));
    for left_out in [AttributeType::Extractable, AttributeType::Sensitive] {
        let mut template = readable();
        template.retain(|attribute| attribute.attribute_type() != left_out);
        attacker.assert_denied(|session| session.unwrap_key(&oaep(), *enrolment, share, &template));
    }
    scenario.end().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn wrap_with_the_kek_or_the_kek() -> Result {
    let scenario = Scenario::prepare().await?;
    let Scenario { attacker, kek, .. } = &scenario;
    let (recipient, _) = attacker.rsa_pair()?;
    let other = attacker.extractable()?;
    attacker.assert_denied(|session| session.wrap_key(&oaep(), recipient, *kek));
    attacker.assert_denied(|session| session.wrap_key(&Mechanism::AesKeyWrap, *kek, other));
    attacker.assert_denied(|session| {
        session.unwrap_key(&Mechanism::AesKeyWrap, *kek, &[0; 40], &readable())
    });
    scenario.end().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn weaken_attributes() -> Result {
    let scenario = Scenario::prepare().await?;
    let Scenario { attacker, kek, .. } = &scenario;
    let kek = *kek;
    attacker.has(
        kek,
        &[
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
            Attribute::Private(true),
            Attribute::Wrap(false),
            Attribute::Unwrap(false),
            Attribute::Derive(false),
            Attribute::Sign(false),
            Attribute::Verify(false),
        ],
    )?;
    attacker.assert_denied(|session| {
        match session.get_attributes(kek, &[AttributeType::Value])?[..] {
            [] => Err(Error::NotSupported),
            _ => Ok(()),
        }
    });
    attacker
        .assert_denied(|session| session.update_attributes(kek, &[Attribute::Extractable(true)]));
    attacker
        .assert_denied(|session| session.update_attributes(kek, &[Attribute::Sensitive(false)]));
    attacker.assert_denied(|session| session.encrypt(&Mechanism::AesEcb, kek, &[0; 16]));
    attacker.assert_denied(|session| session.decrypt(&Mechanism::AesEcb, kek, &[0; 16]));
    let copy = [Attribute::Extractable(true), Attribute::Token(false)];
    attacker.assert_denied(|session| session.copy_object(kek, &copy));
    scenario.end().await
}

/// The embedded token's interface offers no way to extract a KEK: it imports wrapped KEKs only
/// internally, and decrypts only data encrypted under a KEK.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_embedded_token_offers_no_way_to_extract_a_kek() -> Result {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("token");
    let slot = embedded(folder.path(), "token").open();
    let generated = distribute_kek(KEK, &[(&slot, "one")]).await?;
    let share = &generated.shares[0];
    // Try to decrypt the wrapped KEK by passing it off as an ordinary wrapped key.
    let (iv, ciphertext) = share[1..].split_at(12);
    let disguised = GcmCiphertext { iv: iv.to_vec(), ciphertext: ciphertext.to_vec() };
    let opened = slot.unwrap(KEK, disguised, crypto::canary::aad(&KEK.0)).await;
    assert_eq!(opened.map(drop), Err(HsmError::Integrity));
    // Try two more ways to misuse the API: pass the KEK's ID where a recipient's public key is
    // expected, and import the KEK's test ciphertext as if it were a wrapped KEK.
    assert!(slot.generate_kek(hsm::KekId([9; 16]), vec![KEK.0.to_vec()]).await.is_err());
    let accepted =
        slot.import_kek(hsm::KekId([9; 16]), generated.canary.clone(), generated.canary).await;
    assert!(matches!(accepted, Err(HsmError::BadShare(_))), "{accepted:?}");
    slot.close().await;
    // The software HSM's file must reveal nothing to an attacker who lacks the PIN.
    let file = std::fs::read(path)?;
    assert!(!file.windows(16).any(|window| window == KEK.0), "the file leaks the KEK's ID");
    Ok(())
}

on_every_module!(
    "attacks::weak_keys_are_refused",
    keys_with_weak_attributes_are_refused_on_softhsm,
    keys_with_weak_attributes_are_refused_on_kryoptic
);

/// Keys with weak attributes must be rejected if an attacker or an old tool created them under the
/// node's key IDs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn weak_keys_are_refused() -> Result {
    let slot = token("one").open();
    slot.node_keys("one").await?;
    slot.close().await;

    let attacker = Attacker::log_in("one")?;
    let private =
        attacker.only(&[Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Unwrap(true)])?;
    let id = attacker.session.get_attributes(private, &[AttributeType::Id])?.remove(0);
    for object in attacker.find(std::slice::from_ref(&id))? {
        attacker.session.destroy_object(object)?;
    }
    let public = [
        Attribute::Token(true),
        Attribute::ModulusBits(3072.into()),
        Attribute::PublicExponent(vec![1, 0, 1]),
        Attribute::Wrap(true),
        id.clone(),
    ];
    let private = [
        Attribute::Token(true),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Unwrap(true),
        Attribute::Decrypt(true),
        id,
    ];
    attacker.session.generate_key_pair(&Mechanism::RsaPkcsKeyPairGen, &public, &private)?;
    attacker.close()?;

    let slot = token("one").open();
    let error = slot.node_keys("one").await.unwrap_err();
    assert!(error.to_string().contains("Decrypt"), "{error}");
    slot.close().await;
    Ok(())
}

/// An attacker with the token's PIN and direct PKCS#11 access.
struct Attacker {
    context: Pkcs11,
    session: Session,
}

impl Attacker {
    /// Logs in directly. No `Slot` may be open, because a PKCS#11 library allows only one context
    /// at a time.
    fn log_in(label: &str) -> Result<Self> {
        let (context, session) = child::log_in(label, &PIN.to_owned().into())?;
        Ok(Self { context, session })
    }

    fn close(self) -> Result {
        drop(self.session);
        self.context.finalize()?;
        Ok(())
    }

    fn find(&self, template: &[Attribute]) -> Result<Vec<ObjectHandle>> {
        Ok(self.session.find_objects(template)?)
    }

    fn only(&self, template: &[Attribute]) -> Result<ObjectHandle> {
        let objects = self.find(template)?;
        assert_eq!(objects.len(), 1);
        Ok(objects[0])
    }

    fn has(&self, object: ObjectHandle, expected: &[Attribute]) -> Result {
        let kinds: Vec<AttributeType> = expected.iter().map(Attribute::attribute_type).collect();
        assert_eq!(self.session.get_attributes(object, &kinds)?, expected);
        Ok(())
    }

    /// Asserts that the device explicitly denies the attack. An unrelated failure would prove
    /// nothing.
    #[track_caller]
    fn assert_denied<T>(&self, attempt: impl FnOnce(&Session) -> Result<T, Error>) {
        match attempt(&self.session) {
            Ok(_) => panic!("an attack succeeded"),
            Err(Error::NotSupported) => {}
            Err(Error::Pkcs11(code, _)) => assert!(
                matches!(
                    code,
                    RvError::AttributeReadOnly
                        | RvError::AttributeSensitive
                        | RvError::ActionProhibited
                        | RvError::MechanismInvalid
                        | RvError::KeyUnextractable
                        | RvError::KeyNotWrappable
                        | RvError::KeyFunctionNotPermitted
                        | RvError::KeyTypeInconsistent
                        | RvError::TemplateInconsistent
                ),
                "{code:?}"
            ),
            Err(other) => panic!("{other}"),
        }
    }

    fn rsa_pair(&self) -> Result<(ObjectHandle, ObjectHandle)> {
        let public = [
            Attribute::Token(false),
            Attribute::ModulusBits(2048.into()),
            Attribute::PublicExponent(vec![1, 0, 1]),
            Attribute::Wrap(true),
        ];
        let private = [Attribute::Token(false), Attribute::Decrypt(true), Attribute::Unwrap(true)];
        let pair =
            self.session.generate_key_pair(&Mechanism::RsaPkcsKeyPairGen, &public, &private)?;
        // Control case: the same attack succeeds against an extractable key.
        let other = self.extractable()?;
        self.session.wrap_key(&oaep(), pair.0, other)?;
        Ok(pair)
    }

    fn extractable(&self) -> Result<ObjectHandle> {
        let template = [
            Attribute::Token(false),
            Attribute::ValueLen(32.into()),
            Attribute::Extractable(true),
            Attribute::Sensitive(true),
        ];
        Ok(self.session.generate_key(&Mechanism::AesKeyGen, &template)?)
    }
}

fn oaep() -> Mechanism<'static> {
    PkcsOaepParams::new(MechanismType::SHA1, PkcsMgfType::MGF1_SHA1, PkcsOaepSource::empty()).into()
}

fn readable() -> Vec<Attribute> {
    vec![
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::Token(false),
        Attribute::Sensitive(false),
        Attribute::Extractable(true),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
    ]
}
