//! The profile of a device: what it can do, what it enforces, and how it therefore has to be
//! called.
//!
//! The profile is only data. `discovery.rs` tests the ciphers when the token is opened;
//! `enforcement.rs` tests what needs the enrolment key when that key is there.

use std::collections::BTreeSet;
use std::fmt;

use crypto::share::Hash;
use crypto::wrapped::Suite;

use crate::accept::Accept;
use crate::error::HsmError;
use crate::metrics::REPLACE;

#[derive(Clone, Debug)]
pub(super) struct DeviceProfile {
    /// The name and the versions of the module.
    module: String,
    pub(super) kek_place: KekPlace,
    /// The best hash with which the enrolment key decrypts shares.
    pub(super) oaep: Hash,
    pub(super) allowed_mechanisms: Enforcement,
    pub(super) unwrap_template: Enforcement,
    pub(super) unwrap: UnwrapForm,
    /// The longest RSA keys that it makes, by its own word.
    pub(super) rsa_bits_max: Option<u64>,
    /// The number of AES key wrap with padding, if the device has it. Nothing uses it yet.
    pub(super) padded_wrap: Option<&'static str>,
    accept: BTreeSet<Accept>,
    /// The accepted weaknesses that were found, in words.
    weaknesses: Vec<(Accept, String)>,
    /// What was found on a token that is in use, and would be refused on a fresh one.
    found: Vec<String>,
    /// The other nodes whose keys are in the token.
    pub(super) sharers: Vec<String>,
}

/// Where a KEK is when it is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KekPlace {
    Device(IvSource),
    /// In the memory of this process. At rest it is in the token, sealed to the enrolment key.
    Memory,
}

/// Who makes the IVs of AES-GCM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IvSource {
    /// This process, from random bytes of the device.
    Given,
    /// The device. It writes 12 bytes over the zeros that it is given.
    Written,
    /// The device. It appends 16 bytes to the ciphertext.
    Appended,
    /// The same, of a device that refuses to be given one.
    Omitted,
    /// Nobody: the device has used one twice, so nothing is sealed with it any more.
    Repeated,
}

impl IvSource {
    /// The preferred one first.
    pub(super) const TRIED: [Self; 4] = [Self::Given, Self::Written, Self::Appended, Self::Omitted];
}

/// Whether a device enforces an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Enforcement {
    Untested,
    Enforced,
    Ignored,
    /// The device refuses keys that have the attribute.
    Unknown,
}

/// Which optional attributes a device requires when it unwraps a KEK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UnwrapForm {
    /// `CKA_MODIFIABLE = false`, which not every device accepts.
    pub(super) modifiable: bool,
    /// `CKA_VALUE_LEN`, which SoftHSM refuses and older Lunas require.
    pub(super) value_len: bool,
}

impl UnwrapForm {
    /// The strictest first.
    pub(super) const ALL: [Self; 4] = [
        Self { modifiable: true, value_len: false },
        Self { modifiable: false, value_len: false },
        Self { modifiable: false, value_len: true },
        Self { modifiable: true, value_len: true },
    ];
}

impl DeviceProfile {
    /// A device of which nothing has been tested yet.
    pub(super) fn untested(
        module: String,
        padded_wrap: Option<&'static str>,
        accept: BTreeSet<Accept>,
    ) -> Self {
        Self {
            module,
            kek_place: KekPlace::Memory,
            oaep: Hash::Sha1,
            allowed_mechanisms: Enforcement::Untested,
            unwrap_template: Enforcement::Untested,
            unwrap: UnwrapForm::ALL[1],
            rsa_bits_max: None,
            padded_wrap,
            accept,
            weaknesses: Vec::new(),
            found: Vec::new(),
            sharers: Vec::new(),
        }
    }

    /// Records a weakness if the operator has accepted it; refuses the token otherwise.
    pub(super) fn add_weakness(&mut self, weakness: Accept, what: &str) -> Result<(), HsmError> {
        if !self.accept.contains(&weakness) {
            return Err(HsmError::Refused(format!(
                "{what} (what that means is in SECURITY.md; to use it all the same: hsm.accept = \
                 [\"{weakness}\"])"
            )));
        }
        if !self.weaknesses.iter().any(|(_, known)| known == what) {
            tracing::warn!(
                accepted = weakness.name(),
                "the token is weak, as was accepted: {what}"
            );
            self.weaknesses.push((weakness, what.to_owned()));
        }
        Ok(())
    }

    /// Like [`DeviceProfile::add_weakness`], for what earlier versions did not look for: a token that holds a
    /// KEK goes on opening what exists.
    pub(super) fn add_found(
        &mut self,
        weakness: Accept,
        what: &str,
        is_in_use: bool,
    ) -> Result<(), HsmError> {
        let added = self.add_weakness(weakness, what);
        if added.is_ok() || !is_in_use {
            return added;
        }
        self.found_in_use(what);
        Ok(())
    }

    /// Records why the token, which holds a KEK, would be refused as a new one.
    pub(super) fn found_in_use(&mut self, what: &str) {
        if !self.found.iter().any(|known| known == what) {
            tracing::warn!("the token is in use and should be replaced: {what}");
            self.found.push(what.to_owned());
            REPLACE.set(true);
        }
    }

    pub(super) fn weaknesses(&self) -> &[(Accept, String)] {
        &self.weaknesses
    }

    pub(super) fn suite(&self) -> Suite {
        match self.kek_place {
            KekPlace::Device(IvSource::Given) | KekPlace::Memory => Suite::GivenIv,
            KekPlace::Device(
                IvSource::Written | IvSource::Appended | IvSource::Omitted | IvSource::Repeated,
            ) => Suite::ChosenIv,
        }
    }

    /// Whether new keys get `CKA_ALLOWED_MECHANISMS`.
    pub(super) fn limits_mechanisms(&self) -> bool {
        self.allowed_mechanisms != Enforcement::Unknown
    }
}

impl fmt::Display for DeviceProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kek = match self.kek_place {
            KekPlace::Device(IvSource::Given) => "AES-256-GCM with IVs of its generator",
            KekPlace::Device(IvSource::Written) => {
                "AES-256-GCM with IVs that it chooses (12 bytes)"
            }
            KekPlace::Device(IvSource::Appended | IvSource::Omitted) => {
                "AES-256-GCM with IVs that it appends (16 bytes)"
            }
            KekPlace::Device(IvSource::Repeated) => "AES-256-GCM TO OPEN ONLY",
            KekPlace::Memory => "no AES-GCM: THE KEK IS IN MEMORY",
        };
        let hash = match self.oaep {
            Hash::Sha1 => "SHA-1",
            Hash::Sha256 => "SHA-256",
        };
        write!(f, "{}; {kek}; RSA-OAEP {hash}", self.module)?;
        if [self.unwrap_template, self.allowed_mechanisms] == [Enforcement::Enforced; 2] {
            write!(f, "; templates enforced")?;
        }
        if let Some(number) = self.padded_wrap {
            write!(f, "; AES key wrap with padding under {number}")?;
        }
        for (accepted, what) in &self.weaknesses {
            write!(f, "; ACCEPTED {accepted}: {what}")?;
        }
        for what in &self.found {
            write!(f, "; REPLACE THIS TOKEN: {what}")?;
        }
        if !self.sharers.is_empty() {
            write!(f, "; SHARED WITH {}: they fail together", self.sharers.join(", "))?;
        }
        Ok(())
    }
}
