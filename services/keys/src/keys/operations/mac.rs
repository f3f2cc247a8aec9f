//! Makes and verifies message authentication codes.

use crypto::key::Key;
use model_types::limits::PLAINTEXT_MAX;
use model_types::{KeyUse, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::perform::{Job, Output};
use super::select_versions::{Choice, Usable};
use crate::keys::check;

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MacItem {
    pub message: Vec<u8>,
    pub version: Option<Version>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyMacItem {
    pub message: Vec<u8>,
    pub mac: Vec<u8>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

impl Job for MacItem {
    fn what(&self) -> KeyUse {
        KeyUse::Mac
    }

    fn choice(&self) -> Choice {
        Choice::of(self.version)
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        check::length("message", self.message.len(), PLAINTEXT_MAX)
    }

    fn run(&self, _: &Usable, key: &Key) -> Result<Output, Error> {
        key.mac(&self.message).map(Output::public).map_err(check::failed)
    }
}

impl Job for VerifyMacItem {
    fn what(&self) -> KeyUse {
        KeyUse::VerifyMac
    }

    fn choice(&self) -> Choice {
        Choice::any(self.version, self.accept_compromised)
    }

    fn bytes(&self) -> usize {
        self.message.len()
    }

    fn check(&self, _: &model::Key) -> Result<(), Error> {
        check::length("message", self.message.len(), PLAINTEXT_MAX)
    }

    fn run(&self, _: &Usable, key: &Key) -> Result<Output, Error> {
        Ok(Output::verdict(key.verify_mac(&self.message, &self.mac)))
    }
}
