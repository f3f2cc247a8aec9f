//! Reads a bucket's settings from AWS's environment variables, for commands that run without a node.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use zeroize::Zeroizing;

use super::config::BucketConfig;
use super::error::BucketError;
use crate::aws::Region;
use crate::aws::credentials::{Credentials, CredentialsSource};
use crate::aws::endpoints::{EndpointVariant, Service};
use crate::aws::web_identity::WebIdentity;
use crate::endpoint::Endpoint;
use crate::error::DestinationError;
use crate::proxy::{NoProxy, Proxy};
use crate::remote::AllowedHosts;

impl BucketConfig {
    /// Reads `s3://BUCKET/PREFIX`, and takes the other settings from AWS's usual variables.
    pub fn from_environment(url: &str) -> Result<Self, BucketError> {
        Variables(&|name| std::env::var(name).ok()).config(url)
    }
}

/// Looks up environment variables.
pub(super) struct Variables<'a>(pub(super) &'a dyn Fn(&str) -> Option<String>);

impl Variables<'_> {
    pub(super) fn config(&self, url: &str) -> Result<BucketConfig, BucketError> {
        let location = url.strip_prefix("s3://").ok_or(BucketError::Url)?;
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        let region: Region = self.first(["AWS_REGION", "AWS_DEFAULT_REGION"])?.unwrap_or_default();
        let variant = EndpointVariant {
            is_fips: self.flag("AWS_USE_FIPS_ENDPOINT")?,
            is_dual_stack: self.flag("AWS_USE_DUALSTACK_ENDPOINT")?,
        };
        let mut config = BucketConfig {
            bucket: parse("the bucket in s3://BUCKET/PREFIX", bucket)?,
            prefix: parse("the prefix in s3://BUCKET/PREFIX", prefix)?,
            endpoint: self.first(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])?,
            variant,
            encryption: None,
            ca_file: self.get("AWS_CA_BUNDLE").map(PathBuf::from),
            credentials: self.credentials(region.endpoint(Service::Sts, variant))?,
            region,
            proxy: None,
            auth_proxy: None,
        };
        if variant.is_fips && config.endpoint.is_none() && config.region.as_str().starts_with("cn-")
        {
            return Err(BucketError::NoFipsEndpoint);
        }
        config.proxy = self.proxy(&config.address().0)?;
        if let CredentialsSource::WebIdentity(WebIdentity { endpoint: Some(sts), .. }) =
            &config.credentials
        {
            config.auth_proxy = self.proxy(sts)?;
        }
        Ok(config)
    }

    fn credentials(&self, default_sts: Endpoint) -> Result<CredentialsSource, BucketError> {
        if let Some(key_id) = self.get("AWS_ACCESS_KEY_ID") {
            let secret = Zeroizing::new(self.required("AWS_SECRET_ACCESS_KEY")?);
            let token = Zeroizing::new(self.get("AWS_SESSION_TOKEN"));
            let keys = Credentials::new(&key_id, &secret, token.as_deref());
            return keys.map(CredentialsSource::Keys).ok_or(BucketError::InvalidKeys);
        }
        let profile = self.get("AWS_PROFILE");
        if let Some(path) = self.get("AWS_SHARED_CREDENTIALS_FILE") {
            return Ok(CredentialsSource::File { path: path.into(), profile });
        }
        if profile.is_some() {
            let path = Path::new(&self.required("HOME")?).join(".aws/credentials");
            return Ok(CredentialsSource::File { path, profile });
        }
        let token_file =
            self.get("AWS_WEB_IDENTITY_TOKEN_FILE").ok_or(BucketError::NoCredentials)?;
        Ok(CredentialsSource::WebIdentity(WebIdentity {
            role: self.required("AWS_ROLE_ARN")?,
            token_file: token_file.into(),
            endpoint: self
                .first(["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"])?
                .or(Some(default_sts)),
        }))
    }

    /// Returns the proxy if it applies to `endpoint`. An unused proxy need not be valid.
    fn proxy(&self, endpoint: &Endpoint) -> Result<Option<Proxy>, BucketError> {
        let either_case = |name: &str| self.get(&name.to_lowercase()).or_else(|| self.get(name));
        let Some(url) = either_case("HTTPS_PROXY") else { return Ok(None) };
        let listed = either_case("NO_PROXY").unwrap_or_default();
        let exceptions = listed.split([',', ' ']).filter_map(NoProxy::parse);
        let proxy = Proxy {
            address: url.strip_prefix("http://").unwrap_or(&url).trim_end_matches('/').to_owned(),
            credentials_file: None,
            exceptions: exceptions.chain(NoProxy::loopback()).collect(),
        };
        let (host, _) = AllowedHosts::parse_entry(&endpoint.authority).unwrap_or_default();
        if !endpoint.is_https || listed == "*" || !proxy.applies_to(&host) {
            return Ok(None);
        }
        match AllowedHosts::parse_entry(&proxy.address) {
            Some((_, Some(_))) => Ok(Some(proxy)),
            _ => Err(BucketError::InvalidProxy),
        }
    }

    /// An empty variable counts as unset.
    fn get(&self, name: &str) -> Option<String> {
        let value = Zeroizing::new(self.0(name)?);
        Some(value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// Rejects other words, because a mistyped value must not turn FIPS off.
    fn flag(&self, name: &'static str) -> Result<bool, BucketError> {
        let Some(value) = self.get(name) else { return Ok(false) };
        value.to_ascii_lowercase().parse().map_err(|_| BucketError::InvalidFlag(name))
    }

    fn required(&self, name: &'static str) -> Result<String, BucketError> {
        self.get(name).ok_or(BucketError::MissingVariable(name))
    }

    /// Parses the first of the variables that is set.
    fn first<T: FromStr<Err = DestinationError>>(
        &self,
        names: [&'static str; 2],
    ) -> Result<Option<T>, BucketError> {
        names.into_iter().find_map(|name| Some(parse(name, &self.get(name)?))).transpose()
    }
}

fn parse<T: FromStr<Err = DestinationError>>(
    name: &'static str,
    text: &str,
) -> Result<T, BucketError> {
    text.parse().map_err(|cause| BucketError::InvalidSetting { name, cause })
}
