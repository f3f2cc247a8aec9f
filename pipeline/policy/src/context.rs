//! The request attributes that policies can read, and their conversion to a Cedar `context`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use cedar_policy_core::ast::{self, ExtensionFunction, Value};
use cedar_policy_core::extensions::Extensions;
use model_types::{
    Algorithm, AwsAction, AwsCaller, Export, NewKeyContext, Purpose, Right, RightGroup, Roles,
    ScopeLevel, Time,
};
use serde::de::{self, Deserializer, MapAccess, Visitor};
use sha2::{Digest, Sha256};

use crate::attributes::AttributeSet;
use crate::caller::Caller;

const AAD_TEXT_MAX: usize = 1_024;
const PAIRS_MAX: usize = 8;
const PAIR_BYTES_MAX: usize = 384;
/// The end of the year 9999, the latest time that Cedar can parse.
const TIME_MAX: Time = Time(253_402_300_799_999);

/// The values for Cedar's `context`. Each action exposes only the attributes that the schema
/// defines for it.
#[derive(Clone, Copy, Default)]
pub struct Context<'a> {
    /// The client's IP address. Policies see `None` as 0.0.0.0.
    pub source: Option<IpAddr>,
    pub now: Time,
    pub is_forwarded: bool,
    pub aad: &'a [u8],
    pub version: u32,
    pub is_sealed: bool,
    /// The properties of the key that `create_key` would create. Policies see `None` as three empty
    /// strings.
    pub new_key: Option<(Algorithm, Purpose, Export)>,
    /// The name and labels of that key, also for `restore_key`. Policies see `None` as an empty name.
    pub key: Option<&'a NewKeyContext>,
    pub granted_roles: Roles,
    /// The AWS action to look up in the key's AWS policy, if several actions share the request's
    /// permission. For example, `DescribeKey` and `GetKeyPolicy` both need `show_key`. Cedar
    /// policies cannot read it.
    pub aws_action: Option<AwsAction>,
    /// Set only for a request from AWS's external key store.
    pub aws_caller: Option<&'a AwsCaller>,
}

/// Omits the additional authenticated data (AAD), which must not appear in logs.
impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("source", &self.source)
            .field("now", &self.now)
            .field("is_forwarded", &self.is_forwarded)
            .field("version", &self.version)
            .field("is_sealed", &self.is_sealed)
            .field("new_key", &self.new_key)
            .field("granted_roles", &self.granted_roles)
            .finish_non_exhaustive()
    }
}

impl Context<'_> {
    /// Returns the client's address. IPv4-mapped IPv6 addresses are converted to IPv4, so that IPv4
    /// ranges match them.
    pub(crate) fn address(&self) -> IpAddr {
        self.source.map_or(Ipv4Addr::UNSPECIFIED.into(), |source| source.to_canonical())
    }

    pub(crate) fn truncated_time(&self) -> Time {
        Time(self.now.0 - self.now.0 % 1_000)
    }

    /// Builds the Cedar context from the `wanted` attributes that exist for this action.
    pub(crate) fn to_cedar(
        self,
        caller: &Caller,
        right: Right,
        wanted: AttributeSet,
    ) -> ast::Context {
        let wanted = wanted.without(undefined_attributes(right));
        let mut record = BTreeMap::from([("break_glass".into(), false.into())]);
        let mut put = |item: AttributeSet, name: &str, value: &dyn Fn() -> Value| {
            if wanted.contains(item) {
                record.insert(name.into(), value());
            }
        };
        put(AttributeSet::METHOD, "method", &|| caller.method().as_str().into());
        put(AttributeSet::MFA, "mfa", &|| caller.mfa().into());
        put(AttributeSet::SOURCE, "source", &|| ip(self.address()));
        put(AttributeSet::NOW, "now", &|| datetime(self.truncated_time()));
        put(AttributeSet::FORWARDED, "forwarded", &|| self.is_forwarded.into());
        if self.aad.len() <= AAD_TEXT_MAX
            && let Ok(text) = str::from_utf8(self.aad)
        {
            put(AttributeSet::AAD_TEXT, "aad", &|| text.into());
        }
        put(AttributeSet::AAD_PAIRS, "aad_pairs", &|| pairs(self.aad).into());
        put(AttributeSet::AAD_SHA256, "aad_sha256", &|| {
            hex::encode(Sha256::digest(self.aad)).into()
        });
        put(AttributeSet::VERSION, "version", &|| i64::from(self.version).into());
        put(AttributeSet::SEALED, "sealed", &|| self.is_sealed.into());
        if let Some(aws) = self.aws_caller {
            put(AttributeSet::AWS, "aws", &|| {
                Value::record(aws.fields().into_iter().chain([("account", aws.account())]), None)
            });
        }
        let new_key = self.new_key;
        put(AttributeSet::ALGORITHM, "algorithm", &|| {
            new_key.map_or("", |key| key.0.as_str()).into()
        });
        put(AttributeSet::PURPOSE, "purpose", &|| new_key.map_or("", |key| key.1.as_str()).into());
        put(AttributeSet::EXPORT, "export", &|| new_key.map_or("", |key| key.2.as_str()).into());
        put(AttributeSet::KEY, "key", &|| {
            let name = self.key.map_or("", |key| &key.name);
            let labels = self.key.into_iter().flat_map(|key| &key.labels);
            let labels = Value::set(labels.map(|label| label.as_str().into()), None);
            Value::record([("name", name.into()), ("labels", labels)], None)
        });
        put(AttributeSet::ROLES, "roles", &|| {
            Value::set(self.granted_roles.iter().map(|role| role.as_str().into()), None)
        });
        ast::Context::Value(Arc::new(record))
    }
}

/// Returns the context attributes that the schema does not define for this action.
fn undefined_attributes(right: Right) -> AttributeSet {
    use Right::{
        CreateAccessKey, CreateBinding, CreateMachine, CreateMachineSecret, CreateToken, PutPolicy,
        RegisterCertificate,
    };
    let aad = AttributeSet::AAD
        | AttributeSet::AAD_TEXT
        | AttributeSet::AAD_PAIRS
        | AttributeSet::AAD_SHA256;
    let key_use = aad | AttributeSet::VERSION | AttributeSet::SEALED | AttributeSet::AWS;
    let kind = AttributeSet::ALGORITHM | AttributeSet::PURPOSE | AttributeSet::EXPORT;
    let new_key = kind | AttributeSet::KEY;
    let granting = [
        CreateAccessKey,
        CreateToken,
        CreateBinding,
        CreateMachine,
        CreateMachineSecret,
        PutPolicy,
        RegisterCertificate,
    ];
    if right.is_in(&[RightGroup::UseKeys, RightGroup::ExportKeys])
        && right.levels() == [ScopeLevel::Key]
    {
        new_key | AttributeSet::ROLES
    } else if right == Right::CreateKey {
        key_use | AttributeSet::ROLES
    } else if right == Right::RestoreKey {
        key_use | kind | AttributeSet::ROLES
    } else if granting.contains(&right) {
        key_use | new_key
    } else {
        key_use | new_key | AttributeSet::ROLES
    }
}

pub(crate) fn datetime(time: Time) -> Value {
    static DATETIME: LazyLock<&ExtensionFunction> = LazyLock::new(|| constructor("datetime"));
    let time = UNIX_EPOCH + Duration::from_millis(time.min(TIME_MAX).0);
    construct(&DATETIME, humantime::format_rfc3339_millis(time).to_string())
}

fn ip(address: IpAddr) -> Value {
    static IP: LazyLock<&ExtensionFunction> = LazyLock::new(|| constructor("ip"));
    let text = match address {
        IpAddr::V4(address) => address.to_string(),
        // Cedar rejects IPv6 addresses with a dotted IPv4 suffix, which `Display` may produce.
        IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
    };
    construct(&IP, text)
}

fn constructor(name: &str) -> &'static ExtensionFunction {
    let name = name.parse().expect("the function name is a valid identifier");
    Extensions::all_available().func(&name).expect("Cedar is built with its default extensions")
}

fn construct(constructor: &ExtensionFunction, text: String) -> Value {
    let value = constructor.call(&[text.into()]).expect("the text has the form that Cedar reads");
    value.try_into().expect("a constructor gives a value")
}

/// If the AAD is a small JSON object of strings, returns `name=value` for each member. Otherwise
/// returns an empty list.
fn pairs(aad: &[u8]) -> Vec<String> {
    let members = aad_members(aad).filter(|it| it.len() <= PAIRS_MAX).unwrap_or_default();
    let pairs: Vec<_> = members.iter().map(|(name, value)| [name, "=", value].concat()).collect();
    if pairs.iter().all(|pair| pair.len() <= PAIR_BYTES_MAX) { pairs } else { Vec::new() }
}

/// Parses AAD that is empty or a JSON object of strings with distinct names, whatever its size.
pub fn aad_members(aad: &[u8]) -> Option<BTreeMap<String, String>> {
    if aad.is_empty() {
        return Some(BTreeMap::new());
    }
    let mut json = serde_json::Deserializer::from_slice(aad);
    json.deserialize_map(AadPairsVisitor).and_then(|pairs| json.end().map(|()| pairs)).ok()
}

/// A visitor for AAD pairs that rejects duplicate names. A map would hide them, and JSON parsers
/// disagree on which value wins.
struct AadPairsVisitor;

impl<'de> Visitor<'de> for AadPairsVisitor {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut pairs = BTreeMap::new();
        while let Some((name, value)) = map.next_entry()? {
            if pairs.insert(name, value).is_some() {
                return Err(de::Error::invalid_value(de::Unexpected::Map, &self));
            }
        }
        Ok(pairs)
    }
}
