//! The host names of AWS's own services, by the rules that AWS publishes with its SDKs.

use super::Region;
use crate::endpoint::Endpoint;

/// A group of regions that share their domains.
struct Partition {
    region_prefix: &'static str,
    domain: &'static str,
    dual_stack_domain: &'static str,
}

/// The commercial regions and `us-gov-`. AWS's SDKs also assume it for an unknown region.
const STANDARD: Partition = partition("", "amazonaws.com", "api.aws");
const OTHER_PARTITIONS: [Partition; 6] = [
    partition("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    partition("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
    partition("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    partition("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
    partition("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
    partition("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
];

const fn partition(
    region_prefix: &'static str,
    domain: &'static str,
    dual_stack_domain: &'static str,
) -> Partition {
    Partition { region_prefix, domain, dual_stack_domain }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Service {
    Kms,
    S3,
    Sts,
}

/// Chooses among a service's endpoints in one region.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EndpointVariant {
    pub(crate) is_fips: bool,
    /// Whether the host also has IPv6 addresses.
    pub(crate) is_dual_stack: bool,
}

impl Region {
    /// AWS's own endpoint for `service` in this region.
    pub(crate) fn endpoint(&self, service: Service, variant: EndpointVariant) -> Endpoint {
        let region = self.as_str();
        let Partition { domain, dual_stack_domain, .. } = OTHER_PARTITIONS
            .into_iter()
            .find(|partition| region.starts_with(partition.region_prefix))
            .unwrap_or(STANDARD);
        let fips = if variant.is_fips { "-fips" } else { "" };
        Endpoint::https(&match (service, variant.is_dual_stack) {
            (Service::Kms, false) => format!("kms{fips}.{region}.{domain}"),
            (Service::Kms, true) => format!("kms{fips}.{region}.{dual_stack_domain}"),
            (Service::S3, false) => format!("s3{fips}.{region}.{domain}"),
            (Service::S3, true) => format!("s3{fips}.dualstack.{region}.{domain}"),
            // In these regions, the ordinary endpoint is the FIPS endpoint.
            (Service::Sts, false) if region.starts_with("us-gov-") => {
                format!("sts.{region}.{domain}")
            }
            (Service::Sts, false) => format!("sts{fips}.{region}.{domain}"),
            (Service::Sts, true) => format!("sts{fips}.{region}.{dual_stack_domain}"),
        })
    }
}

/// Whether the host is in one of the domains in which AWS serves S3.
pub(crate) fn is_aws(endpoint: &Endpoint) -> bool {
    let host = endpoint.authority.trim_end_matches(":443");
    OTHER_PARTITIONS.iter().chain([&STANDARD]).any(|partition| {
        host.strip_suffix(partition.domain).is_some_and(|start| start.ends_with('.'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line has a service, a region, the variant, and the host that botocore 1.45.9 resolves.
    const RESOLVED: &str = include_str!("endpoints.txt");

    #[test]
    fn hosts_match_those_of_botocore() {
        for line in RESOLVED.lines() {
            let fields: Vec<_> = line.split(' ').collect();
            let service = match fields[0] {
                "kms" => Service::Kms,
                "s3" => Service::S3,
                _ => Service::Sts,
            };
            let variant = EndpointVariant {
                is_fips: fields[2].contains("fips"),
                is_dual_stack: fields[2].contains("dual"),
            };
            let region: Region = fields[1].parse().unwrap();
            assert_eq!(region.endpoint(service, variant).authority, fields[3], "{line}");
        }
    }
}
