//! An HSM's profile: its capabilities, the key attributes that it enforces, and how it must be
//! called.
//!
//! This module only holds the data. `discovery.rs` fills it in when the token is opened, and
//! `enforcement.rs` completes it with tests that need the node's RSA key.

use std::collections::BTreeSet;
use std::fmt;

use crypto::kek_wrap::OaepHash;
use crypto::wrapped::WrapSuite;
use cryptoki::object::ObjectClass;

use crate::error::HsmError;
use crate::metrics::REPLACE;
use crate::weakness::TokenWeakness;

#[derive(Clone, Debug)]
pub(super) struct DeviceProfile {
    /// The name and version information of the PKCS#11 module.
    module: String,
    pub(super) kek_location: KekLocation,
    /// The strongest OAEP hash that the device supports for unwrapping KEKs.
    pub(super) oaep: OaepHash,
    pub(super) allowed_mechanisms: Enforcement,
    pub(super) unwrap_template: Enforcement,
    pub(super) unwrap: UnwrapAttributes,
    /// Whether the device sets `CKA_LOCAL` on the keys that it generates. NSS does not.
    pub(super) marks_local_keys: bool,
    /// The maximum RSA key size that the device reports.
    pub(super) rsa_bits_max: Option<u64>,
    /// The mechanism number of AES key wrap with padding, if the device supports it. It is only
    /// reported, not used.
    pub(super) padded_wrap: Option<&'static str>,
    accept: BTreeSet<TokenWeakness>,
    /// The detected weaknesses that the operator has accepted, with descriptions.
    weaknesses: Vec<(TokenWeakness, String)>,
    /// Security weaknesses for which this HSM token should be replaced. They are tolerated only
    /// because it already holds a KEK, and rejecting it would make existing keys unusable.
    replacement_reasons: Vec<String>,
    /// The descriptions of the weaknesses that would be tolerated even if they were not accepted.
    pub(super) tolerated: BTreeSet<String>,
    /// The names of the other cluster nodes that keep their keys in this HSM token.
    pub(super) other_nodes: Vec<String>,
}

/// Where encryption with the KEK takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KekLocation {
    Device(IvSource),
    /// The KEK is used in process memory. At rest it is stored in the HSM, encrypted to the node's
    /// RSA key.
    Memory,
}

impl KekLocation {
    /// The class of the objects that store KEKs.
    pub(super) fn class(self) -> ObjectClass {
        match self {
            Self::Device(_) => ObjectClass::SECRET_KEY,
            Self::Memory => ObjectClass::DATA,
        }
    }
}

/// How AES-GCM IVs are generated on a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IvSource {
    /// This process supplies the IV, using random bytes from the device and the host.
    Host,
    /// Like `Host`, but with `C_EncryptMessage`, which has a separate buffer for the tag. NSS leaves
    /// the tag out of the length that its `C_Encrypt` announces.
    HostMessage,
    /// The device generates a 12-byte IV and writes it into the zeroed parameter buffer.
    Written,
    /// The device generates a 16-byte IV and appends it to the ciphertext.
    Appended,
    /// The device appends a 16-byte IV to the ciphertext, and requires a null IV parameter.
    Omitted,
    /// The device has reused an IV, so it is no longer used for encryption.
    Repeated,
}

impl IvSource {
    /// The IV sources to try, in order of preference.
    pub(super) const CANDIDATES: [Self; 5] =
        [Self::Host, Self::Written, Self::Appended, Self::Omitted, Self::HostMessage];
}

/// Whether a device enforces an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Enforcement {
    Untested,
    Enforced,
    Ignored,
    /// The HSM does not support this PKCS#11 attribute, and refuses to create keys that have it.
    Unknown,
}

/// Which optional attributes a device requires when it unwraps a KEK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UnwrapAttributes {
    /// Whether to set `CKA_MODIFIABLE = false` on an unwrapped KEK. Not every HSM accepts that.
    pub(super) modifiable: bool,
    /// Whether to set `CKA_VALUE_LEN` on an unwrapped KEK. SoftHSM rejects the attribute, and older
    /// Luna HSMs require it.
    pub(super) value_len: bool,
}

impl UnwrapAttributes {
    /// All combinations of the optional unwrap attributes, strictest first.
    pub(super) const ALL: [Self; 4] = [
        Self { modifiable: true, value_len: false },
        Self { modifiable: false, value_len: false },
        Self { modifiable: false, value_len: true },
        Self { modifiable: true, value_len: true },
    ];
}

impl DeviceProfile {
    /// Creates the initial profile for a device that has not been tested yet.
    pub(super) fn untested(
        module: String,
        padded_wrap: Option<&'static str>,
        accept: BTreeSet<TokenWeakness>,
    ) -> Self {
        Self {
            module,
            kek_location: KekLocation::Memory,
            oaep: OaepHash::Sha1,
            allowed_mechanisms: Enforcement::Untested,
            unwrap_template: Enforcement::Untested,
            unwrap: UnwrapAttributes::ALL[1],
            marks_local_keys: true,
            rsa_bits_max: None,
            padded_wrap,
            accept,
            weaknesses: Vec::new(),
            replacement_reasons: Vec::new(),
            tolerated: BTreeSet::new(),
            other_nodes: Vec::new(),
        }
    }

    /// Records a token weakness if the operator has accepted it in `hsm.accept`. Otherwise returns
    /// an error that rejects the token.
    pub(super) fn add_weakness(
        &mut self,
        weakness: TokenWeakness,
        reason: &str,
    ) -> Result<(), HsmError> {
        if !self.accept.contains(&weakness) {
            return Err(HsmError::Refused(format!(
                "{reason} (SECURITY.md explains the risk; to use the token anyway, set hsm.accept \
                 = [\"{weakness}\"])"
            )));
        }
        if !self.weaknesses.iter().any(|(_, known)| known == reason) {
            tracing::warn!(
                accepted = weakness.name(),
                "the token has an accepted weakness: {reason}"
            );
            self.weaknesses.push((weakness, reason.to_owned()));
        }
        Ok(())
    }

    /// Records a security weakness like [`DeviceProfile::add_weakness`], but warns instead of
    /// failing if the HSM already holds a KEK. Used for checks that older releases lacked, so that
    /// an upgrade does not make existing keys unusable.
    pub(super) fn add_weakness_or_warn(
        &mut self,
        weakness: TokenWeakness,
        reason: &str,
        is_in_use: bool,
    ) -> Result<(), HsmError> {
        if is_in_use {
            self.tolerated.insert(reason.to_owned());
        }
        let added = self.add_weakness(weakness, reason);
        if added.is_ok() || !is_in_use {
            return added;
        }
        self.flag_for_replacement(reason);
        Ok(())
    }

    /// Warns the operator to replace this HSM token. It has a security weakness that is tolerated
    /// only because the token already holds a KEK.
    pub(super) fn flag_for_replacement(&mut self, reason: &str) {
        if !self.replacement_reasons.iter().any(|known| known == reason) {
            tracing::warn!("the token is in use and should be replaced: {reason}");
            self.replacement_reasons.push(reason.to_owned());
            REPLACE.set(true);
        }
    }

    pub(super) fn weaknesses(&self) -> &[(TokenWeakness, String)] {
        &self.weaknesses
    }

    pub(super) fn suite(&self) -> WrapSuite {
        match self.kek_location {
            KekLocation::Device(IvSource::Host | IvSource::HostMessage) | KekLocation::Memory => {
                WrapSuite::HostIv
            }
            KekLocation::Device(
                IvSource::Written | IvSource::Appended | IvSource::Omitted | IvSource::Repeated,
            ) => WrapSuite::DeviceIv,
        }
    }

    /// Whether new keys get `CKA_ALLOWED_MECHANISMS`.
    pub(super) fn limits_mechanisms(&self) -> bool {
        self.allowed_mechanisms != Enforcement::Unknown
    }
}

impl fmt::Display for DeviceProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kek = match self.kek_location {
            KekLocation::Device(IvSource::Host | IvSource::HostMessage) => {
                "AES-256-GCM with IVs of its generator"
            }
            KekLocation::Device(IvSource::Written) => {
                "AES-256-GCM with IVs that it chooses (12 bytes)"
            }
            KekLocation::Device(IvSource::Appended | IvSource::Omitted) => {
                "AES-256-GCM with IVs that it appends (16 bytes)"
            }
            KekLocation::Device(IvSource::Repeated) => "AES-256-GCM TO OPEN ONLY",
            KekLocation::Memory => crate::KEK_IN_MEMORY,
        };
        let hash = match self.oaep {
            OaepHash::Sha1 => "SHA-1",
            OaepHash::Sha256 => "SHA-256",
        };
        write!(f, "{}; {kek}; RSA-OAEP {hash}", self.module)?;
        if [self.unwrap_template, self.allowed_mechanisms] == [Enforcement::Enforced; 2] {
            write!(f, "; templates enforced")?;
        }
        if let Some(number) = self.padded_wrap {
            write!(f, "; AES key wrap with padding under {number}")?;
        }
        for (accepted, reason) in &self.weaknesses {
            write!(f, "; ACCEPTED {accepted}: {reason}")?;
        }
        for reason in &self.replacement_reasons {
            write!(f, "; {}: {reason}", crate::REPLACE_TOKEN)?;
        }
        if !self.other_nodes.is_empty() {
            write!(f, "; SHARED WITH {}: they fail together", self.other_nodes.join(", "))?;
        }
        Ok(())
    }
}
