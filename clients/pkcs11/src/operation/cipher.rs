//! Encryption and decryption with AES-GCM, AES-CBC and RSA-OAEP.

use aws_lc_rs::rsa::{self, OaepAlgorithm, OaepPublicEncryptingKey, PublicEncryptingKey};
use model_types::{CipherMode, Padding, Scheme};
use wire::{
    AAD_MAX, Decrypt, PLAINTEXT_MAX, Plaintext, RawCiphertext, RawDecrypt, RawEncrypt, RawPlaintext,
};

use super::{Bytes, Function};
use crate::cluster::Cluster;
use crate::error::{Error, Result, ensure, error};
use crate::fork::without_fork;
use crate::mechanism::{Hash, Kind, Mechanism, Parameters};
use crate::object::KeyVersion;

const BLOCK_BYTES: usize = 16;
const TAG_BYTES: usize = 16;
const SHA1_BYTES: usize = 20;

#[derive(Clone)]
pub(super) struct CipherOperation {
    key: KeyVersion,
    encrypts: bool,
    mode: Mode,
    /// The input that has not been sent yet.
    pending: Bytes,
}

#[derive(Clone)]
enum Mode {
    Gcm {
        iv: Vec<u8>,
        aad: Vec<u8>,
    },
    /// `iv` is the last ciphertext block so far, so the input can span any number of requests.
    Cbc {
        iv: Vec<u8>,
        padding: Padding,
    },
    /// The hash function is SHA-1 if it is `None`.
    Oaep {
        hash: Option<Hash>,
        public_key: Vec<u8>,
    },
}

impl CipherOperation {
    pub(super) fn new(
        key: KeyVersion,
        function: Function,
        mechanism: Mechanism,
        public_key: &[u8],
    ) -> Result<Self> {
        let mode = match (mechanism.kind, mechanism.parameters) {
            (Kind::AesGcm, Parameters::Gcm { iv, aad, tag_bits }) => {
                ensure!(
                    matches!(iv.len(), 12 | 16) && tag_bits == 128 && aad.len() <= AAD_MAX,
                    CKR_MECHANISM_PARAM_INVALID,
                    "GCM needs an IV of 12 or 16 bytes, a tag of 128 bits, and at most {AAD_MAX} \
                     bytes of associated data"
                );
                Mode::Gcm { iv, aad }
            }
            (kind, Parameters::Iv(iv)) => {
                ensure!(
                    iv.len() == BLOCK_BYTES,
                    CKR_MECHANISM_PARAM_INVALID,
                    "the IV must have 16 bytes"
                );
                let padding = if kind == Kind::AesCbcPad { Padding::Pkcs7 } else { Padding::None };
                Mode::Cbc { iv, padding }
            }
            (Kind::RsaOaep, Parameters::Oaep { hash, mask, has_label }) => {
                ensure!(!has_label, CKR_MECHANISM_PARAM_INVALID, "the OAEP label must be empty");
                let is_sha1 =
                    hash == cryptoki_sys::CKM_SHA_1 && mask == cryptoki_sys::CKG_MGF1_SHA1;
                let hash = if is_sha1 { None } else { Some(Hash::with_mask(hash, mask)?) };
                Mode::Oaep { hash, public_key: public_key.to_vec() }
            }
            _ => return Err(error!(CKR_MECHANISM_INVALID)),
        };
        Ok(Self { key, encrypts: function == Function::Encrypt, mode, pending: Bytes::default() })
    }

    /// Checks the length of the next input, and returns the least and the most output for it.
    pub(super) fn output_lengths(&self, input: usize, is_last: bool) -> Result<(usize, usize)> {
        let total = self.pending.len() + input;
        let check = |is_valid: bool, rule: &dyn Fn() -> String| {
            if is_valid { Ok(()) } else { Err(self.length_error(&rule())) }
        };
        let (shortest, longest, outputs) = match &self.mode {
            Mode::Cbc { padding, .. } => {
                let ready = self.ready_bytes(total, is_last);
                let pads = is_last && *padding == Padding::Pkcs7;
                if pads && self.encrypts {
                    let padded = (ready / BLOCK_BYTES + 1) * BLOCK_BYTES;
                    return Ok((padded, padded));
                }
                let is_valid = ready.is_multiple_of(BLOCK_BYTES) && (ready > 0 || !pads);
                check(is_valid, &|| "consist of whole blocks of 16 bytes".into())?;
                return Ok(if pads { (ready - BLOCK_BYTES, ready - 1) } else { (ready, ready) });
            }
            Mode::Gcm { .. } if self.encrypts => {
                (0, PLAINTEXT_MAX, (total + TAG_BYTES, total + TAG_BYTES))
            }
            Mode::Gcm { .. } => {
                let plaintext = total.saturating_sub(TAG_BYTES);
                (TAG_BYTES, PLAINTEXT_MAX + TAG_BYTES, (plaintext, plaintext))
            }
            Mode::Oaep { hash, .. } => {
                let modulus = self.key.bytes();
                let plaintext = modulus - 2 * hash.map_or(SHA1_BYTES, Hash::bytes) - 2;
                if self.encrypts {
                    (0, plaintext, (modulus, modulus))
                } else {
                    (modulus, modulus, (0, plaintext))
                }
            }
        };
        let is_valid = total <= longest && (total >= shortest || !is_last);
        check(is_valid, &|| format!("have {shortest} to {longest} bytes"))?;
        Ok(if is_last { outputs } else { (0, 0) })
    }

    fn length_error(&self, rule: &str) -> Error {
        if self.encrypts {
            error!(CKR_DATA_LEN_RANGE, "the plaintext must {rule}")
        } else {
            error!(CKR_ENCRYPTED_DATA_LEN_RANGE, "the ciphertext must {rule}")
        }
    }

    /// How many of `total` bytes can be processed now.
    fn ready_bytes(&self, total: usize, is_last: bool) -> usize {
        match self.mode {
            _ if is_last => total,
            // The block with the padding must wait for the last call.
            Mode::Cbc { padding: Padding::Pkcs7, .. } if !self.encrypts => {
                total.saturating_sub(1) / BLOCK_BYTES * BLOCK_BYTES
            }
            Mode::Cbc { .. } => total / BLOCK_BYTES * BLOCK_BYTES,
            Mode::Gcm { .. } | Mode::Oaep { .. } => 0,
        }
    }

    /// [`Self::output_lengths`] must have accepted the input.
    pub(super) fn process(
        &mut self,
        cluster: &Cluster,
        input: &[u8],
        is_last: bool,
    ) -> Result<Bytes> {
        let all = Bytes::new([&self.pending, input].concat());
        let (ready, rest) = all.split_at(self.ready_bytes(all.len(), is_last));
        self.pending = rest.to_vec().into();
        match self.mode.clone() {
            Mode::Cbc { mut iv, padding } => {
                let last_padding = if is_last { padding } else { Padding::None };
                let output = self.cbc(cluster, ready, &mut iv, last_padding)?;
                self.mode = Mode::Cbc { iv, padding };
                Ok(output)
            }
            _ if !is_last => Ok(Bytes::default()),
            Mode::Gcm { iv, aad } => {
                self.aes(cluster, ready, (CipherMode::Gcm, None), &iv, Some(aad))
            }
            Mode::Oaep { hash, public_key } if self.encrypts => {
                encrypt_oaep(&public_key, hash, ready)
            }
            Mode::Oaep { hash, .. } => {
                let body = Decrypt {
                    ciphertext: ready.to_vec().into(),
                    scheme: Some(hash.map_or(Scheme::RsaOaepSha1, Hash::oaep)),
                    version: Some(self.key.version),
                    ..Decrypt::default()
                };
                let decrypted: Plaintext = cluster.operate(self.key.key, "decrypt", &body)?;
                Ok(decrypted.plaintext.into_zeroizing())
            }
        }
    }

    fn cbc(
        &self,
        cluster: &Cluster,
        mut input: &[u8],
        iv: &mut Vec<u8>,
        last_padding: Padding,
    ) -> Result<Bytes> {
        let mut output = Bytes::new(Vec::with_capacity(input.len() + BLOCK_BYTES));
        while !input.is_empty() || last_padding == Padding::Pkcs7 {
            let (chunk, rest) = input.split_at(input.len().min(PLAINTEXT_MAX));
            let padding = if rest.is_empty() { last_padding } else { Padding::None };
            let result = self.aes(cluster, chunk, (CipherMode::Cbc, Some(padding)), iv, None)?;
            output.extend_from_slice(&result);
            let ciphertext = if self.encrypts { &result[..] } else { chunk };
            *iv = ciphertext[ciphertext.len().saturating_sub(BLOCK_BYTES)..].to_vec();
            if rest.is_empty() {
                break;
            }
            input = rest;
        }
        Ok(output)
    }

    fn aes(
        &self,
        cluster: &Cluster,
        input: &[u8],
        (mode, padding): (CipherMode, Option<Padding>),
        iv: &[u8],
        aad: Option<Vec<u8>>,
    ) -> Result<Bytes> {
        let iv = Some(iv.to_vec().into());
        let aad = aad.map(Into::into);
        let version = Some(self.key.version);
        if self.encrypts {
            let body =
                RawEncrypt { plaintext: input.to_vec().into(), mode, padding, iv, aad, version };
            let encrypted: RawCiphertext = cluster.operate(self.key.key, "raw-encrypt", &body)?;
            return Ok(encrypted.ciphertext.0.into());
        }
        let ciphertext = input.to_vec().into();
        let body =
            RawDecrypt { ciphertext, mode, padding, iv, aad, version, accept_compromised: false };
        let decrypted: RawPlaintext = cluster.operate(self.key.key, "raw-decrypt", &body)?;
        Ok(decrypted.plaintext.into_zeroizing())
    }
}

/// Encrypts in this process, because the API encrypts only with the primary version of an RSA key.
fn encrypt_oaep(public_key: &[u8], hash: Option<Hash>, plaintext: &[u8]) -> Result<Bytes> {
    let algorithm: &OaepAlgorithm = match hash {
        None => &rsa::OAEP_SHA1_MGF1SHA1,
        Some(Hash::Sha256) => &rsa::OAEP_SHA256_MGF1SHA256,
        Some(Hash::Sha384) => &rsa::OAEP_SHA384_MGF1SHA384,
        Some(Hash::Sha512) => &rsa::OAEP_SHA512_MGF1SHA512,
    };
    let encrypt = || {
        let key =
            OaepPublicEncryptingKey::new(PublicEncryptingKey::from_der(public_key).ok()?).ok()?;
        let mut ciphertext = vec![0; key.ciphertext_size()];
        key.encrypt(algorithm, plaintext, &mut ciphertext, None).ok()?;
        Some(ciphertext.into())
    };
    without_fork(encrypt).ok_or_else(|| error!(CKR_FUNCTION_FAILED, "RSA encryption failed"))
}
