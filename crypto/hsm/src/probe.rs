//! Implements `strongroom hsm probe`, which reports whether a token is usable and how secure and
//! fast it is.
//!
//! The probe logs in once and changes nothing. It creates only session keys, and does not create a
//! missing embedded token.

pub(crate) mod report;

use std::path::PathBuf;

use secrecy::SecretString;

use crate::config::{Pkcs11Config, TokenConfig};
use crate::contract::Hsm;
use crate::error::OpenError;
use crate::info::SlotInfo;
use crate::probe::report::{Finding, ProbeReport};
use crate::weakness::TokenWeakness;
use crate::{embedded, pkcs11};

/// Probes the token on behalf of the node `node` with `workers` worker threads. This call blocks.
pub fn probe(config: TokenConfig, node: &str, workers: usize) -> Result<ProbeReport, OpenError> {
    match config {
        TokenConfig::Embedded { path, pin } => probe_embedded(path, &pin, node),
        TokenConfig::Pkcs11(config) => probe_pkcs11(config, node, workers),
    }
}

fn probe_embedded(path: PathBuf, pin: &SecretString, node: &str) -> Result<ProbeReport, OpenError> {
    let weak = "the keys are protected by a PIN and a file, not by hardware";
    let mut findings = vec![Finding::weak("protection", weak)];
    if !path.exists() {
        let label = path.display().to_string();
        findings.push(Finding::good("file", "there is none yet: it is made at the first start"));
        let serial = String::new();
        let model = String::new();
        return Ok(ProbeReport { kind: "embedded", label, serial, model, findings });
    }
    let token = embedded::EmbeddedToken::open(path, pin)?;
    findings.extend(token.probe(node));
    Ok(report(token.info(), findings))
}

fn probe_pkcs11(
    mut config: Pkcs11Config,
    node: &str,
    workers: usize,
) -> Result<ProbeReport, OpenError> {
    // Temporarily allow every known security weakness, so that the HSM token opens and all checks
    // can run. Weaknesses that the operator's configuration does not allow are then reported as
    // failures.
    let accepted = std::mem::replace(&mut config.accept, TokenWeakness::ALL.into());
    let token = pkcs11::Pkcs11Token::open(config)?;
    let mut findings = pkcs11::probe(&token, node, workers);
    for (weakness, reason) in token.weaknesses() {
        findings.push(if accepted.contains(&weakness) {
            Finding::weak("accepted weakness", format!("{reason} ({weakness})"))
        } else {
            let hint = format!("set hsm.accept = [\"{weakness}\"] to use the token anyway");
            Finding::bad("weakness", format!("{reason}; {hint}"))
        });
    }
    let info = token.info();
    token.close();
    Ok(report(info, findings))
}

fn report(info: SlotInfo, findings: Vec<Finding>) -> ProbeReport {
    let SlotInfo { kind, label, serial, model, .. } = info;
    ProbeReport { kind, label, serial, model, findings }
}
