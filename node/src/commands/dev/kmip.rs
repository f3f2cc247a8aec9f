//! Writes a development cluster's `kmip.env`, with a client certificate.

use std::fs;
use std::io;

use wire::{RegisterCertificate, Span, TokenRole};

use super::files::{set_variable, shell_quote};
use super::plan::ClusterPlan;
use crate::secret_file;

/// Registers a client certificate on the first start, and names the first KMIP address in `kmip.env`
/// and `env`.
pub(super) async fn write_client_files(
    plan: &ClusterPlan,
    addresses: &[Option<String>],
) -> Result<(), String> {
    let Some(address) = addresses.iter().flatten().next() else { return Ok(()) };
    let certificate = plan.dir.join("kmip-cert.pem");
    let key = plan.dir.join("kmip-key.pem");
    let io = |error: io::Error| error.to_string();
    if !certificate.exists() {
        let registered = register(plan).await?;
        let private_key = registered.private_key.ok_or("the response has no private key")?;
        secret_file::write(&key, private_key.expose().as_bytes()).map_err(io)?;
        fs::write(&certificate, registered.certificate).map_err(io)?;
    }
    let [certificate, key, ca] = [certificate, key, plan.ca()].map(|path| shell_quote(&path));
    let variables = format!(
        "export KMIP_ADDRESS={address}\nexport KMIP_CERT={certificate}\nexport KMIP_KEY={key}\nexport KMIP_CA={ca}\n"
    );
    fs::write(plan.dir.join("kmip.env"), variables).map_err(io)?;
    set_variable(plan, "STRONGROOM_KMIP_ADDRESS", address).map_err(io)
}

async fn register(plan: &ClusterPlan) -> Result<wire::RegisteredCertificate, String> {
    let roles = Some(vec![TokenRole::Officer, TokenRole::User]);
    let ttl = Some(Span::from_days(3650));
    let body =
        RegisterCertificate { name: "dev".into(), roles, ttl, ..RegisterCertificate::default() };
    plan.client()?.register_certificate(&body).await.map_err(|error| error.to_string())
}
