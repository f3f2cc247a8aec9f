//! The request attributes that policies can read, and their conversion to a Cedar `context`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use cedar_policy_core::ast::{self, ExtensionFunction, Value};
use cedar_policy_core::extensions::Extensions;
use model_types::{Algorithm, Export, Level, Purpose, Right, RightGroup, Roles, Time};
use serde::de::{self, Deserializer, MapAccess, Visitor};
use sha2::{Digest, Sha256};

use crate::attributes::Mentions;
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
    pub making: Option<(Algorithm, Purpose, Export)>,
    pub giving: Roles,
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
            .field("making", &self.making)
            .field("giving", &self.giving)
            .finish_non_exhaustive()
    }
}

impl Context<'_> {
    /// Returns the client's address. IPv4-mapped IPv6 addresses are converted to IPv4, so that IPv4
    /// ranges match them.
    pub(crate) fn address(&self) -> IpAddr {
        self.source.map_or(Ipv4Addr::UNSPECIFIED.into(), |source| source.to_canonical())
    }

    pub(crate) fn second(&self) -> Time {
        Time(self.now.0 - self.now.0 % 1_000)
    }

    /// Builds the Cedar context from the `wanted` attributes that exist for this action.
    pub(crate) fn record(&self, caller: &Caller, right: Right, wanted: Mentions) -> ast::Context {
        let wanted = wanted.without(lacked_by(right));
        let mut record = BTreeMap::from([("break_glass".into(), false.into())]);
        let mut put = |one: Mentions, name: &str, value: &dyn Fn() -> Value| {
            if wanted.contains(one) {
                record.insert(name.into(), value());
            }
        };
        put(Mentions::METHOD, "method", &|| caller.method().as_str().into());
        put(Mentions::MFA, "mfa", &|| caller.mfa().into());
        put(Mentions::SOURCE, "source", &|| ip(self.address()));
        put(Mentions::NOW, "now", &|| datetime(self.second()));
        put(Mentions::FORWARDED, "forwarded", &|| self.is_forwarded.into());
        if self.aad.len() <= AAD_TEXT_MAX
            && let Ok(text) = str::from_utf8(self.aad)
        {
            put(Mentions::AAD_TEXT, "aad", &|| text.into());
        }
        put(Mentions::AAD_PAIRS, "aad_pairs", &|| pairs(self.aad).into());
        put(Mentions::AAD_SHA256, "aad_sha256", &|| hex::encode(Sha256::digest(self.aad)).into());
        put(Mentions::VERSION, "version", &|| i64::from(self.version).into());
        put(Mentions::SEALED, "sealed", &|| self.is_sealed.into());
        let making = self.making;
        put(Mentions::ALGORITHM, "algorithm", &|| making.map_or("", |key| key.0.as_str()).into());
        put(Mentions::PURPOSE, "purpose", &|| making.map_or("", |key| key.1.as_str()).into());
        put(Mentions::EXPORT, "export", &|| making.map_or("", |key| key.2.as_str()).into());
        put(Mentions::ROLES, "roles", &|| {
            Value::set(self.giving.iter().map(|role| role.as_str().into()), None)
        });
        ast::Context::Value(Arc::new(record))
    }
}

/// Returns the context attributes that the schema does not define for this action.
fn lacked_by(right: Right) -> Mentions {
    use Right::{CreateBinding, CreateMachine, CreateMachineSecret, CreateToken, PutPolicy};
    let aad = Mentions::AAD | Mentions::AAD_TEXT | Mentions::AAD_PAIRS | Mentions::AAD_SHA256;
    let using = aad | Mentions::VERSION | Mentions::SEALED;
    let making = Mentions::ALGORITHM | Mentions::PURPOSE | Mentions::EXPORT;
    let giving = [CreateToken, CreateBinding, CreateMachine, CreateMachineSecret, PutPolicy];
    if right.is_in(&[RightGroup::UseKeys, RightGroup::ExportKeys]) && right.levels() == [Level::Key]
    {
        making | Mentions::ROLES
    } else if right == Right::CreateKey {
        using | Mentions::ROLES
    } else if giving.contains(&right) {
        using | making
    } else {
        using | making | Mentions::ROLES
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
    let name = name.parse().expect("it is an identifier");
    Extensions::all_available().func(&name).expect("Cedar is built with its default extensions")
}

fn construct(constructor: &ExtensionFunction, text: String) -> Value {
    let value = constructor.call(&[text.into()]).expect("the text has the form that Cedar reads");
    value.try_into().expect("a constructor gives a value")
}

/// If the AAD is a small JSON object of strings, returns `name=value` for each member. Otherwise
/// returns an empty list.
fn pairs(aad: &[u8]) -> Vec<String> {
    let mut json = serde_json::Deserializer::from_slice(aad);
    let pairs = json.deserialize_map(Pairs);
    pairs.and_then(|pairs| json.end().map(|()| pairs)).unwrap_or_default()
}

/// A visitor for AAD pairs that rejects duplicate names. A map would hide them, and JSON parsers
/// disagree on which value wins.
struct Pairs;

impl<'de> Visitor<'de> for Pairs {
    type Value = Vec<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a small object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut names, mut pairs) = (Vec::new(), Vec::new());
        while let Some((name, value)) = map.next_entry::<String, String>()? {
            let pair = [name.as_str(), "=", &value].concat();
            if pairs.len() == PAIRS_MAX || pair.len() > PAIR_BYTES_MAX || names.contains(&name) {
                return Err(de::Error::invalid_value(de::Unexpected::Map, &self));
            }
            names.push(name);
            pairs.push(pair);
        }
        Ok(pairs)
    }
}
