//! AES-GCM and RSA-OAEP as PKCS#11 mechanisms.

use std::ffi::c_ulong;
use std::ptr;

use crypto::kek_wrap::OaepHash;
use crypto::{GcmCiphertext, SecretBytes};
use cryptoki::context::Function;
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::aead::{GcmMessageParams, GcmParams, GeneratorFunction};
use cryptoki::mechanism::rsa::{PkcsMgfType, PkcsOaepParams, PkcsOaepSource};
use cryptoki::mechanism::vendor_defined::VendorDefinedMechanism;
use cryptoki::mechanism::{Mechanism, MechanismType, MessageParam};
use cryptoki::object::ObjectHandle;
use cryptoki::session::Session as Raw;
use cryptoki::types::Ulong;
use zeroize::Zeroizing;

use super::profile::IvSource;
use super::random;

const IV_LEN: usize = 12;
const APPENDED_IV_LEN: usize = 16;
pub(super) const TAG_LEN: usize = 16;
const TAG_BITS: u64 = 128;

pub(super) fn seal(
    raw: &Raw,
    iv_source: IvSource,
    key: ObjectHandle,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<GcmCiphertext, Error> {
    // Fail if the device handles IVs differently than when it was probed. The stored IV could
    // otherwise be wrong or reused.
    let unexpected = || Error::Pkcs11(RvError::MechanismParamInvalid, Function::Encrypt);
    let mut iv = match iv_source {
        IvSource::Host | IvSource::Written => vec![0; IV_LEN],
        IvSource::Appended => vec![0; APPENDED_IV_LEN],
        IvSource::Omitted => Vec::new(),
        IvSource::HostMessage => return seal_message(raw, key, plaintext, aad),
        IvSource::Repeated => return Err(unexpected()),
    };
    if iv_source == IvSource::Host {
        random::fill(raw, &mut iv)?;
    }
    let given = iv.clone();
    let mut ciphertext = if iv_source == IvSource::Omitted {
        let parameters = GcmParamsWithoutIv::new(aad);
        let mechanism = VendorDefinedMechanism::new(MechanismType::AES_GCM, Some(&parameters));
        raw.encrypt(&Mechanism::VendorDefined(mechanism), key, plaintext)?
    } else {
        let mechanism = Mechanism::AesGcm(GcmParams::new(&mut iv, aad, tag_bits())?);
        raw.encrypt(&mechanism, key, plaintext)?
    };
    match iv_source {
        IvSource::Host if iv != given => return Err(unexpected()),
        IvSource::Written if iv == given => return Err(unexpected()),
        IvSource::Appended | IvSource::Omitted => {
            let at = ciphertext.len().checked_sub(APPENDED_IV_LEN).ok_or_else(unexpected)?;
            iv = ciphertext.split_off(at);
            // Some HSMs return the all-zero placeholder that they were given instead of generating
            // an IV. Reject that, or every key would be wrapped with the same IV.
            if iv == given {
                return Err(unexpected());
            }
        }
        // Some devices append the caller's IV to the ciphertext. Strip that copy.
        IvSource::Host if ciphertext.len() == plaintext.len() + TAG_LEN + IV_LEN => {
            if !ciphertext.ends_with(&given) {
                return Err(unexpected());
            }
            ciphertext.truncate(plaintext.len() + TAG_LEN);
        }
        IvSource::Host | IvSource::HostMessage | IvSource::Written | IvSource::Repeated => {}
    }
    if ciphertext.len() != plaintext.len() + TAG_LEN {
        return Err(unexpected());
    }
    Ok(GcmCiphertext { iv, ciphertext })
}

fn seal_message(
    raw: &Raw,
    key: ObjectHandle,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<GcmCiphertext, Error> {
    let mut iv = vec![0; IV_LEN];
    random::fill(raw, &mut iv)?;
    let given = iv.clone();
    let mut tag = [0; TAG_LEN];
    let parameters =
        GcmMessageParams::new(&mut iv, Ulong::new(0), GeneratorFunction::NoGenerate, &mut tag)?;
    let mechanism = VendorDefinedMechanism::new::<()>(MechanismType::AES_GCM, None);
    raw.message_encrypt_init(&Mechanism::VendorDefined(mechanism), key)?;
    let encrypted = raw.encrypt_message(&MessageParam::AesGcmMessage(parameters), aad, plaintext);
    let finished = raw.message_encrypt_final();
    let mut ciphertext = encrypted?;
    finished?;
    if iv != given || ciphertext.len() != plaintext.len() {
        return Err(Error::Pkcs11(RvError::MechanismParamInvalid, Function::EncryptMessage));
    }
    ciphertext.extend(tag);
    Ok(GcmCiphertext { iv, ciphertext })
}

pub(super) fn open(
    raw: &Raw,
    key: ObjectHandle,
    sealed: &GcmCiphertext,
    aad: &[u8],
) -> Result<SecretBytes, Error> {
    let mut iv = sealed.iv.clone();
    let mechanism = Mechanism::AesGcm(GcmParams::new(&mut iv, aad, tag_bits())?);
    let plaintext = raw.decrypt(&mechanism, key, &sealed.ciphertext)?;
    Ok(SecretBytes::from_zeroizing(Zeroizing::new(plaintext)))
}

/// Builds the RSA-OAEP mechanism with an empty label, the only label that SoftHSM accepts.
pub(super) fn oaep(hash: OaepHash) -> Mechanism<'static> {
    let (hash, mgf) = match hash {
        OaepHash::Sha1 => (MechanismType::SHA1, PkcsMgfType::MGF1_SHA1),
        OaepHash::Sha256 => (MechanismType::SHA256, PkcsMgfType::MGF1_SHA256),
    };
    PkcsOaepParams::new(hash, mgf, PkcsOaepSource::empty()).into()
}

/// `CK_GCM_PARAMS` with a null IV pointer, which `GcmParams` cannot express. The AAD must outlive
/// the call that uses these parameters.
#[repr(C)]
struct GcmParamsWithoutIv {
    iv: *const u8,
    iv_length: c_ulong,
    iv_bits: c_ulong,
    aad: *const u8,
    aad_length: c_ulong,
    tag_bits: c_ulong,
}

impl GcmParamsWithoutIv {
    fn new(aad: &[u8]) -> Self {
        Self {
            iv: ptr::null(),
            iv_length: 0,
            iv_bits: 0,
            aad: aad.as_ptr(),
            aad_length: aad.len() as c_ulong,
            tag_bits: TAG_BITS,
        }
    }
}

fn tag_bits() -> Ulong {
    Ulong::from(TAG_BITS)
}
