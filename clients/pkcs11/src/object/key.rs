//! Describes a key version as a secret key, or as a private and a public key.

use cryptoki_sys::*;
use model_types::{Algorithm, Family, KeyId, KeyName, KeyUse, Origin, Purpose};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use rustls_pki_types::pem::PemObject;
use wire::Word;
use x509_parser::prelude::FromDer;
use x509_parser::public_key::RSAPublicKey;

use super::{Attributes, Identity, Object, der};
use crate::cluster::Cluster;
use crate::error::{Result, error};
use crate::mechanism::{Kind, MECHANISMS};

/// The name of the Strongroom key label that stores an application's own `CKA_ID` for version 1, in
/// hexadecimal.
pub(super) const ID_LABEL: &str = "pkcs11-id";
/// The key labels for a public key's own `CKA_ID` and `CKA_LABEL`, if they differ from the private key's.
pub(super) const PUBLIC_ID_LABEL: &str = "pkcs11-public-id";
pub(super) const PUBLIC_NAME_LABEL: &str = "pkcs11-public-label";

pub(super) const HMAC_KEY_TYPES: [(CK_KEY_TYPE, Algorithm); 4] = [
    (CKK_SHA224_HMAC, Algorithm::HmacSha224),
    (CKK_SHA256_HMAC, Algorithm::HmacSha256),
    (CKK_SHA384_HMAC, Algorithm::HmacSha384),
    (CKK_SHA512_HMAC, Algorithm::HmacSha512),
];

/// The attributes of a public key. They need a separate request, which is sent only when an
/// application reads one of them.
pub(crate) const PUBLIC_KEY_ATTRIBUTES: [CK_ATTRIBUTE_TYPE; 4] =
    [CKA_PUBLIC_KEY_INFO, CKA_MODULUS, CKA_PUBLIC_EXPONENT, CKA_EC_POINT];

/// The `CKA_EC_PARAMS` of each curve, which is its object identifier in DER.
pub(super) const CURVES: [(Algorithm, &[u8]); 5] = [
    (Algorithm::EcdsaP256, b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07"),
    (Algorithm::EcdsaP384, b"\x06\x05\x2b\x81\x04\x00\x22"),
    (Algorithm::EcdsaP521, b"\x06\x05\x2b\x81\x04\x00\x23"),
    (Algorithm::EcdsaSecp256k1, b"\x06\x05\x2b\x81\x04\x00\x0a"),
    (Algorithm::Ed25519, b"\x06\x03\x2b\x65\x70"),
];

const DER_OCTET_STRING: u8 = 4;

/// All versions of a key, or one of them.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum KeySelector {
    Name(KeyName),
    Version(KeyId, u32),
}

impl KeySelector {
    /// The inverse of [`KeyVersion::standard_id`].
    pub(crate) fn from_object_id(id: &[u8]) -> Option<Self> {
        let (key, version) = id.split_first_chunk()?;
        Some(Self::Version(KeyId(*key), u32::from_be_bytes(version.try_into().ok()?)))
    }
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the properties are independent")]
pub(crate) struct KeyVersion {
    pub(crate) key: KeyId,
    pub(crate) version: u32,
    pub(crate) name: KeyName,
    pub(crate) algorithm: Algorithm,
    pub(crate) key_type: CK_KEY_TYPE,
    /// The `CKA_ID` of the version's objects.
    pub(super) id: Vec<u8>,
    pub(super) public_id: Option<Vec<u8>>,
    pub(super) public_label: Option<String>,
    /// Whether a search for the key's label finds this version.
    pub(crate) is_selected_by_label: bool,
    /// Whether the state of the key and version allows signing and encrypting.
    pub(crate) can_protect: bool,
    purpose: Purpose,
    /// False for a linked key. Its device's claims are not verified, so the library does not repeat
    /// them as `CKA_LOCAL`, `CKA_ALWAYS_SENSITIVE` or `CKA_NEVER_EXTRACTABLE`.
    is_generated: bool,
    is_exportable: bool,
}

impl KeyVersion {
    /// Returns `None` if no mechanism works with the key.
    pub(crate) fn new(key: &wire::Key, version: u32) -> Option<Self> {
        let (&Word::Known(algorithm), &Word::Known(purpose)) = (&key.algorithm, &key.purpose)
        else {
            return None;
        };
        let key_type = match algorithm.family() {
            _ if key.derivation.is_some() => return None,
            Family::Rsa => CKK_RSA,
            Family::Ecdsa => CKK_EC,
            Family::EdDsa => CKK_EC_EDWARDS,
            Family::RawAes => CKK_AES,
            Family::Hmac => CKK_GENERIC_SECRET,
            Family::Aead
            | Family::KeyWrap
            | Family::Ecdh
            | Family::MlDsa
            | Family::Kem
            | Family::Opaque => return None,
        };
        let chosen_id = |label| {
            let id = hex::decode(key.labels.get(label)?).ok()?;
            (version == 1 && !id.is_empty()).then_some(id)
        };
        let is_used_up =
            key.limits_left.as_ref().is_some_and(|left| [left.uses, left.bytes].contains(&Some(0)));
        let mut described = Self {
            key: KeyId::parse(&key.id)?,
            version,
            name: KeyName::new(&*key.name).ok()?,
            algorithm,
            key_type,
            id: Vec::new(),
            public_id: chosen_id(PUBLIC_ID_LABEL),
            public_label: key.labels.get(PUBLIC_NAME_LABEL).cloned(),
            is_selected_by_label: true,
            can_protect: key.state == wire::KeyState::Enabled
                && version >= key.protect_from
                && !is_used_up,
            purpose,
            is_generated: key.origin.as_ref().is_none_or(|origin| *origin == Origin::Generated),
            is_exportable: key.exportable,
        };
        described.id = chosen_id(ID_LABEL).unwrap_or_else(|| described.standard_id());
        (described.functions() != 0).then_some(described)
    }

    /// The key's id followed by the version. With it, the key can be found without listing keys.
    pub(super) fn standard_id(&self) -> Vec<u8> {
        [&self.key.0[..], &self.version.to_be_bytes()].concat()
    }

    /// The size of a secret key, of an RSA modulus or of a curve's scalars.
    pub(crate) fn bytes(&self) -> usize {
        self.algorithm.material().bytes.into()
    }

    pub(crate) fn classes(&self) -> &'static [CK_OBJECT_CLASS] {
        if self.purpose == Purpose::PublicOnly {
            &[CKO_PUBLIC_KEY]
        } else if self.algorithm.has_public_key() {
            &[CKO_PRIVATE_KEY, CKO_PUBLIC_KEY]
        } else {
            &[CKO_SECRET_KEY]
        }
    }

    pub(crate) fn fits(&self, mechanism: Kind) -> bool {
        mechanism.key_type() == self.key_type
            && !matches!(mechanism, Kind::Hmac(algorithm) if algorithm != self.algorithm)
    }

    /// The functions that the key's purpose allows, as `CKF_` flags.
    fn functions(&self) -> CK_FLAGS {
        let allows = |uses: &[KeyUse]| {
            uses.iter().any(|key_use| key_use.is_supported_by(self.algorithm, self.purpose))
        };
        let signs = allows(&[KeyUse::Verify, KeyUse::Mac]);
        let encrypts = allows(&[KeyUse::Encrypt, KeyUse::RawEncrypt]);
        (CK_FLAGS::from(signs) * (CKF_SIGN | CKF_VERIFY))
            | (CK_FLAGS::from(encrypts) * (CKF_ENCRYPT | CKF_DECRYPT))
    }

    pub(crate) fn object(&self, class: CK_OBJECT_CLASS) -> Object {
        let allows = |flag| self.functions() & flag != 0;
        let mechanisms = MECHANISMS.iter().filter(|(_, kind)| self.fits(*kind));
        let generator = mechanisms.clone().find(|(_, kind)| {
            self.is_generated && kind.flags() & (CKF_GENERATE | CKF_GENERATE_KEY_PAIR) != 0
        });
        let allowed = mechanisms.filter(|(_, kind)| allows(kind.flags()));
        let allowed: Vec<_> = allowed.flat_map(|(id, _)| id.to_ne_bytes()).collect();
        let mut attributes = Attributes::of_storage_object(class, self.name.as_str())
            .with(CKA_ID, &self.id)
            .with_number(CKA_KEY_TYPE, self.key_type)
            .with_flag(CKA_LOCAL, self.is_generated)
            .with_flag(CKA_DERIVE, false)
            .with_number(
                CKA_KEY_GEN_MECHANISM,
                generator.map_or(CK_UNAVAILABLE_INFORMATION, |(id, _)| *id),
            )
            .with(CKA_ALLOWED_MECHANISMS, &allowed)
            .with_empty(&[CKA_START_DATE, CKA_END_DATE]);
        if class != CKO_PUBLIC_KEY {
            // An exportable key can leave the cluster through the API, though not through this library.
            let has_never_left = self.is_generated && !self.is_exportable;
            attributes = attributes
                .with_flags(&[CKA_PRIVATE, CKA_SENSITIVE], true)
                .with_flags(&[CKA_EXTRACTABLE, CKA_UNWRAP, CKA_WRAP_WITH_TRUSTED], false)
                .with_flags(&[CKA_ALWAYS_SENSITIVE, CKA_NEVER_EXTRACTABLE], has_never_left)
                .with_flag(CKA_SIGN, allows(CKF_SIGN) && self.can_protect)
                .with_flag(CKA_DECRYPT, allows(CKF_DECRYPT));
        }
        if class != CKO_PRIVATE_KEY {
            attributes = attributes
                .with_flags(&[CKA_WRAP, CKA_TRUSTED], false)
                .with_flag(CKA_VERIFY, allows(CKF_VERIFY))
                .with_flag(CKA_ENCRYPT, allows(CKF_ENCRYPT) && self.can_protect);
        }
        let bytes = self.bytes() as CK_ULONG;
        attributes = match class {
            CKO_SECRET_KEY => attributes.with_number(CKA_VALUE_LEN, bytes),
            CKO_PUBLIC_KEY => attributes.with_flag(CKA_VERIFY_RECOVER, false),
            _ => attributes.with_flags(&[CKA_SIGN_RECOVER, CKA_ALWAYS_AUTHENTICATE], false),
        };
        if self.key_type == CKK_RSA {
            attributes = attributes.with_number(CKA_MODULUS_BITS, bytes * 8).with(CKA_SUBJECT, &[]);
        } else if let Some((_, curve)) = CURVES.iter().find(|(known, _)| *known == self.algorithm) {
            attributes = attributes.with(CKA_EC_PARAMS, curve).with(CKA_SUBJECT, &[]);
        }
        let mut aliases = Attributes::default().with(CKA_ID, &self.standard_id());
        if let Some((key_type, _)) = HMAC_KEY_TYPES.iter().find(|(_, hmac)| *hmac == self.algorithm)
        {
            aliases = aliases.with_number(CKA_KEY_TYPE, *key_type);
        }
        let identity = Identity::Token { class, id: self.standard_id() };
        let mut object = Object { identity, attributes, aliases, key: Some(self.clone()) };
        if class == CKO_PUBLIC_KEY {
            object.rename(CKA_ID, self.public_id.as_deref());
            object.rename(CKA_LABEL, self.public_label.as_deref().map(str::as_bytes));
        }
        object
    }

    /// Returns the object as it is while the key's state allows every operation.
    pub(crate) fn enabled_object(&self, class: CK_OBJECT_CLASS) -> Object {
        Self { can_protect: true, ..self.clone() }.object(class)
    }

    /// Fetches the [`PUBLIC_KEY_ATTRIBUTES`].
    pub(crate) fn fetch_public_key(&self, cluster: &Cluster) -> Result<Attributes> {
        let public = cluster.public_key(self.key, self.version)?;
        let malformed = || error!(CKR_DEVICE_ERROR, "the public key of {} is malformed", self.name);
        let info = SubjectPublicKeyInfoDer::from_pem_slice(public.pem.as_bytes());
        let attributes =
            Attributes::default().with(CKA_PUBLIC_KEY_INFO, &info.map_err(|_| malformed())?);
        if self.key_type != CKK_RSA {
            return Ok(attributes.with(CKA_EC_POINT, &der(DER_OCTET_STRING, &public.raw.0)));
        }
        let (_, rsa) = RSAPublicKey::from_der(&public.raw.0).map_err(|_| malformed())?;
        Ok(attributes
            .with(CKA_MODULUS, without_leading_zeros(rsa.modulus))
            .with(CKA_PUBLIC_EXPONENT, without_leading_zeros(rsa.exponent)))
    }
}

pub(super) fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}
