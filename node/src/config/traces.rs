//! The `[traces]` section, and OpenTelemetry's standard variables for what it leaves out.

use std::collections::BTreeMap;
use std::path::PathBuf;

use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri};
use gateway::Tracer;
use outbound::{AllowedHosts, Collector, Proxy, SpanExporter, Url};
use tracing::{info, warn};

use super::reader::{ConfigReader, Section};
use super::values::{InvalidValue, path};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TracesConfig {
    endpoint: Option<String>,
    sample: Option<f64>,
    ca_file: Option<PathBuf>,
    proxy: Option<Proxy>,
}

/// The environment variables that are set and not empty.
struct Variables<'a>(&'a dyn Fn(&str) -> Option<String>);

pub(super) fn read<'a>(
    reader: &mut ConfigReader<'a>,
    root: &mut Section<'a>,
    proxy: Option<Proxy>,
) -> TracesConfig {
    let mut section = reader.section(root, "traces", false);
    let traces = TracesConfig {
        endpoint: reader.optional(&mut section, "endpoint", base_url),
        sample: reader.optional_float(&mut section, "sample", share),
        ca_file: reader.optional(&mut section, "ca_file", path),
        proxy,
    };
    reader.finish(section);
    traces
}

impl TracesConfig {
    /// Starts exporting spans, if a collector is configured. Platforms set the variables for all
    /// their programs, so an unusable one turns tracing off instead of stopping the node.
    pub(crate) fn start(&self, node: &str) -> Option<(SpanExporter, Tracer)> {
        let variables =
            Variables(&|name| std::env::var(name).ok().filter(|value| !value.is_empty()));
        self.try_start(node, &variables)
            .inspect_err(|reason| warn!("tracing is off: {reason}"))
            .ok()?
    }

    fn try_start(
        &self,
        node: &str,
        variables: &Variables<'_>,
    ) -> Result<Option<(SpanExporter, Tracer)>, InvalidValue> {
        let Some(endpoint) = self.endpoint(variables)? else { return Ok(None) };
        let sample = self.sample(variables)?;
        let ca_file = self.ca_file.clone().or(variables.exporter("CERTIFICATE", path)?);
        let ca = ca_file
            .map(|file| files::read_text(&file))
            .transpose()
            .map_err(|error| error.to_string())?;
        let url = Url::parse(&endpoint, ca.as_ref().map(|pem| &pem[..]), &AllowedHosts(None))
            .map_err(|reason| format!("the collector's endpoint {reason}"))?;
        let collector = Collector {
            url: url.with_proxy(self.proxy.as_ref()),
            headers: variables.exporter("HEADERS", headers)?.unwrap_or_default(),
            resource: resource(node, variables)?.into_iter().collect(),
        };
        info!(collector = collector.url.host(), sample, "exporting traces");
        let (exporter, queue) = SpanExporter::start(collector);
        Ok(Some((exporter, Tracer { sample, queue })))
    }

    fn endpoint(&self, variables: &Variables<'_>) -> Result<Option<String>, InvalidValue> {
        if self.endpoint.is_some()
            || variables.is("OTEL_SDK_DISABLED", "true")
            || variables.is("OTEL_TRACES_EXPORTER", "none")
        {
            return Ok(self.endpoint.clone());
        }
        match variables.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", url)? {
            Some(url) => Ok(Some(url.to_string())),
            None => variables.get("OTEL_EXPORTER_OTLP_ENDPOINT", base_url),
        }
    }

    fn sample(&self, variables: &Variables<'_>) -> Result<f64, InvalidValue> {
        if let Some(sample) = self.sample {
            return Ok(sample);
        }
        // Following the parent's decision would let callers control sampling.
        let fixed = variables.get("OTEL_TRACES_SAMPLER", |name| {
            match name.to_lowercase().trim_start_matches("parentbased_") {
                "always_on" => Ok(Some(1.0)),
                "always_off" => Ok(Some(0.0)),
                "traceidratio" => Ok(None),
                _ => Err("must be always_on, always_off or traceidratio".into()),
            }
        })?;
        match fixed.flatten() {
            Some(sample) => Ok(sample),
            None => Ok(variables.get("OTEL_TRACES_SAMPLER_ARG", share)?.unwrap_or(1.0)),
        }
    }
}

type Parser<T> = fn(&str) -> Result<T, InvalidValue>;

impl Variables<'_> {
    fn get<T>(&self, name: &str, parse: Parser<T>) -> Result<Option<T>, InvalidValue> {
        let parsed = self.0(name).map(|text| parse(text.trim())).transpose();
        parsed.map_err(|reason| format!("{name} {reason}").into())
    }

    /// Reads an option of the exporter. The variable for traces wins over the general one.
    fn exporter<T>(&self, option: &str, parse: Parser<T>) -> Result<Option<T>, InvalidValue> {
        match self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{option}"), parse)? {
            Some(value) => Ok(Some(value)),
            None => self.get(&format!("OTEL_EXPORTER_OTLP_{option}"), parse),
        }
    }

    fn is(&self, name: &str, expected: &str) -> bool {
        self.0(name).is_some_and(|value| value.trim().eq_ignore_ascii_case(expected))
    }
}

fn resource(
    node: &str,
    variables: &Variables<'_>,
) -> Result<BTreeMap<String, String>, InvalidValue> {
    let defaults = [
        ("service.name", "strongroom"),
        ("service.instance.id", node),
        ("service.version", env!("CARGO_PKG_VERSION")),
    ];
    let mut resource =
        BTreeMap::from(defaults.map(|(key, value)| (key.to_owned(), value.to_owned())));
    resource.extend(variables.get("OTEL_RESOURCE_ATTRIBUTES", pairs)?.unwrap_or_default());
    resource.extend(variables.0("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name)));
    Ok(resource)
}

fn url(text: &str) -> Result<Uri, InvalidValue> {
    let is_valid = |url: &Uri| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url
                .authority()
                .is_some_and(|host| AllowedHosts::parse_entry(host.as_str()).is_some())
    };
    let reason = "must be a URL without a password, such as http://collector:4318";
    text.parse().ok().filter(is_valid).ok_or_else(|| reason.into())
}

/// Appends OTLP's path for traces, unless the URL has it already.
fn base_url(text: &str) -> Result<String, InvalidValue> {
    url(text)?;
    let (base, query) = text.split_at(text.find('?').unwrap_or(text.len()));
    Ok(format!("{}/v1/traces{query}", base.trim_end_matches('/').trim_end_matches("/v1/traces")))
}

fn share(text: &str) -> Result<f64, InvalidValue> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "must be a number from 0 to 1, such as 0.01 for 1% of the requests".into())
}

/// Parses `name=value,name=value`, with percent-encoded values.
fn pairs(text: &str) -> Result<Vec<(String, String)>, InvalidValue> {
    let parse = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        let value = percent_encoding::percent_decode_str(value.trim()).decode_utf8().ok()?;
        Some((name.trim().to_owned(), value.into_owned()))
    };
    let pairs: Option<_> = text.split_terminator(',').map(parse).collect();
    pairs.ok_or_else(|| "must have the form name=value,name=value".into())
}

fn headers(text: &str) -> Result<HeaderMap, InvalidValue> {
    let parse = |(name, value): (String, String)| {
        let mut value = HeaderValue::from_bytes(value.as_bytes()).ok()?;
        value.set_sensitive(true);
        Some((HeaderName::try_from(name).ok()?, value))
    };
    let headers: Option<_> = pairs(text)?.into_iter().map(parse).collect();
    headers.ok_or_else(|| "must contain only valid HTTP headers".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the endpoint and the share, given variables without their prefix `OTEL_`.
    fn resolve(section: &str, variables: &str) -> Result<String, InvalidValue> {
        let text = format!("[traces]\n{section}");
        let mut reader = ConfigReader::new(&text);
        let mut root = reader.root();
        let config = read(&mut reader, &mut root, None);
        let values = BTreeMap::from_iter(pairs(variables)?);
        let variables = Variables(&|name| values.get(name.strip_prefix("OTEL_")?).cloned());
        let endpoint = config.endpoint(&variables)?.unwrap_or_else(|| "off".into());
        Ok(format!("{endpoint} {}", config.sample(&variables)?))
    }

    #[test]
    fn variables_fill_in_what_the_file_leaves_out() {
        for (section, variables, expected) in [
            ("", "", "off 1"),
            ("endpoint = 'http://a:1/'\nsample = 0.01", "", "http://a:1/v1/traces 0.01"),
            ("endpoint = 'http://a/v1/traces?b'\nsample = 0", "", "http://a/v1/traces?b 0"),
            ("endpoint = 'http://a'", "EXPORTER_OTLP_ENDPOINT=http://b", "http://a/v1/traces 1"),
            ("", "EXPORTER_OTLP_ENDPOINT=https://b/otlp", "https://b/otlp/v1/traces 1"),
            (
                "",
                "EXPORTER_OTLP_ENDPOINT=x,EXPORTER_OTLP_TRACES_ENDPOINT=http://c/d",
                "http://c/d 1",
            ),
            ("", "EXPORTER_OTLP_ENDPOINT=http://b,SDK_DISABLED=True", "off 1"),
            ("", "EXPORTER_OTLP_ENDPOINT=http://b,TRACES_EXPORTER=none", "off 1"),
            ("", "TRACES_SAMPLER=parentbased_traceidratio,TRACES_SAMPLER_ARG=0.5", "off 0.5"),
            ("", "TRACES_SAMPLER=parentbased_always_off,TRACES_SAMPLER_ARG=0.5", "off 0"),
            ("sample = '0.1'", "TRACES_SAMPLER=always_on", "off 0.1"),
        ] {
            assert_eq!(resolve(section, variables).unwrap(), expected, "{section} {variables}");
        }
        for name in ["TRACES_SAMPLER", "TRACES_SAMPLER_ARG", "EXPORTER_OTLP_ENDPOINT"] {
            let reason = resolve("", &format!("{name}=7")).unwrap_err().to_string();
            assert!(reason.starts_with(&format!("OTEL_{name} must")), "{reason}");
        }
    }

    #[test]
    fn headers_are_decoded_and_never_printed() {
        let parsed = headers("Authorization=Basic%20c2VjcmV0==, tenant = a").unwrap();
        assert_eq!(parsed["authorization"], "Basic c2VjcmV0==");
        assert_eq!(parsed["tenant"], "a");
        assert!(!format!("{parsed:?}").contains("c2VjcmV0"));
        assert!(headers("a=b%0D%0Ac: d").is_err());
    }
}
