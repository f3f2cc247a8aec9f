//! The values of AWS's External Key Store (XKS) proxy API that several layers need.

use serde::{Deserialize, Serialize};

use crate::words;

/// The service name in the signature of an XKS request.
pub const XKS_SERVICE: &str = "kms-xks-proxy";
/// The maximum number of keys to which an XKS access key can be limited.
pub const XKS_KEYS_MAX: usize = 1_000;

words! {
    /// The API for which an access key is valid: AWS KMS and STS, or the External Key Store proxy API.
    #[derive(Default)]
    AccessKeyKind {
        #[default]
        Kms = "kms",
        Xks = "xks",
    }
}

/// The call to AWS KMS that caused an XKS request, as AWS reports it. An absent value is empty.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AwsCaller {
    /// The ARN of an IAM principal, or the name of an AWS service.
    pub principal: String,
    /// The AWS service that called KMS for the principal.
    pub service: String,
    /// The ARN of the key in AWS KMS.
    pub key_arn: String,
    pub operation: String,
    /// The id of the call in AWS's own audit log.
    pub request_id: String,
    pub source_vpc: String,
    pub source_vpce: String,
}

impl AwsCaller {
    /// Each value, with the name that policies and audit records give it.
    pub fn fields(&self) -> [(&'static str, &str); 7] {
        [
            ("principal", &self.principal),
            ("service", &self.service),
            ("key_arn", &self.key_arn),
            ("operation", &self.operation),
            ("request_id", &self.request_id),
            ("source_vpc", &self.source_vpc),
            ("source_vpce", &self.source_vpce),
        ]
    }

    /// The principal's account id. It is empty if the principal is an AWS service.
    pub fn account(&self) -> &str {
        self.principal.strip_prefix("arn:").and_then(|rest| rest.split(':').nth(3)).unwrap_or("")
    }
}

#[test]
fn the_account_comes_only_from_its_place_in_an_arn() {
    for (principal, account) in [
        ("arn:aws:iam::123456789012:user/a", "123456789012"),
        ("arn:aws-cn:sts::123456789012:assumed-role/r/::999999999999:", "123456789012"),
        ("ec2.amazonaws.com", ""),
        ("a:b:c:d:123456789012", ""),
    ] {
        let caller = AwsCaller { principal: principal.into(), ..AwsCaller::default() };
        assert_eq!(caller.account(), account);
    }
}
