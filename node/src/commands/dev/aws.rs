//! Writes a development cluster's `aws.env`, with an access key.

use std::{fs, io};

use wire::{CreateAccessKey, TokenRole};

use super::files::{set_variable, shell_quote};
use super::plan::ClusterPlan;
use crate::secret_file;

/// Creates an access key on the first start, names the first AWS endpoint in `aws.env` and `env`, and
/// returns the cluster's region.
pub(super) async fn write_variables(
    plan: &ClusterPlan,
    addresses: &[Option<String>],
) -> Result<Option<String>, String> {
    let Some(address) = addresses.iter().flatten().next() else { return Ok(None) };
    let path = plan.dir.join("aws.env");
    let io = |error: io::Error| error.to_string();
    let client = plan.client()?;
    let credentials = if let Ok(old) = fs::read_to_string(&path) {
        old.lines()
            .filter(|line| line.contains("ACCESS_KEY"))
            .flat_map(|line| [line, "\n"])
            .collect()
    } else {
        let roles = Some(vec![TokenRole::Admin, TokenRole::Officer, TokenRole::User]);
        let body = CreateAccessKey { name: "dev".into(), roles, ..CreateAccessKey::default() };
        let created = client.create_access_key(&body).await.map_err(|error| error.to_string())?;
        let id = &created.access_key_id;
        let secret = created.secret_access_key.expose();
        format!("export AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY={secret}\n")
    };
    let settings = client.settings().await.map_err(|error| error.to_string())?;
    let region = settings.aws.ok_or("the cluster has no AWS region")?.region;
    let endpoint = format!("https://{address}");
    let ca = shell_quote(&plan.ca());
    let variables = format!(
        "export AWS_ENDPOINT_URL_KMS={endpoint}\nexport AWS_ENDPOINT_URL_STS={endpoint}\n\
         export AWS_REGION={region}\nexport AWS_DEFAULT_REGION={region}\nexport AWS_CA_BUNDLE={ca}\n{credentials}"
    );
    secret_file::write(&path, variables.as_bytes()).map_err(io)?;
    set_variable(plan, "STRONGROOM_AWS_ENDPOINT", &endpoint).map_err(io)?;
    Ok(Some(region))
}
