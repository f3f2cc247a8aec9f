//! Validates a sink's options, converts them to a stored destination, and builds the client for
//! that destination.

use model::{Destination, Sink};
use model_types::Revision;
use model_types::limits::{ROTATE_BYTES_MIN, ROTATED_FILES_MAX, SINK_TEXT_MAX};
use outbound::{DestinationError, LogFile, RemoteEndpoint, SinkClient, Url};
use pipeline::Error;
use values::{Patch, SinkKind, SyslogFraming};

use crate::service::AuditOptions;
use crate::urls::unredacted;
use values::audit::{SinkOptions, SinkOptionsPatch, SinkTransport};

const ROTATE_BYTES_DEFAULT: u64 = 100 << 20;
const ROTATED_FILES_DEFAULT: u32 = 5;
/// The maximum size of a sink's CA certificates in bytes, because the whole sink must fit in one
/// state record.
const CA_MAX: usize = 3_000;
const HEADER_NAME_MAX: usize = 64;
const AUTHORIZATION: &str = "authorization";

/// The option names that this kind of sink accepts. The first is its path, address or URL.
pub(super) fn names(kind: SinkKind) -> &'static [&'static str] {
    match kind {
        SinkKind::File => &["path", "rotate_bytes", "keep"],
        SinkKind::Syslog => &["address", "tls", "ca"],
        SinkKind::Webhook => &["url", "secret", "authorization", "ca"],
        SinkKind::Otlp => &["url", "authorization", "ca"],
    }
}

pub(super) fn invalid(option: &str, reason: impl std::fmt::Display) -> Error {
    Error::invalid_field(&format!("options.{option}"), format!("`options.{option}` {reason}"))
}

pub(super) fn apply_patch(
    kind: SinkKind,
    sink: Option<&Sink>,
    patch: &SinkOptionsPatch,
    transport: &SinkTransport,
) -> Result<Destination, Error> {
    let old = sink.map_or_default(|it| render(it.destination.clone()).1);
    let old_transport = sink.map_or_default(|it| render_transport(&it.destination));
    let SinkOptionsPatch { url, address, tls, ca, path, rotate_bytes, keep, secret, authorization } =
        patch;
    let unchanged = [
        ("url", url.is_keep()),
        ("address", address.is_keep()),
        ("tls", tls.is_keep()),
        ("ca", ca.is_keep()),
        ("path", path.is_keep()),
        ("rotate_bytes", rotate_bytes.is_keep()),
        ("keep", keep.is_keep()),
        ("secret", secret.is_keep()),
        ("authorization", authorization.is_keep()),
    ];
    let supported = names(kind);
    if let Some((unsupported, _)) =
        unchanged.iter().find(|(name, is_kept)| !is_kept && !supported.contains(name))
    {
        return Err(invalid(
            unsupported,
            format_args!("is not for the kind {kind}, which takes {}", supported.join(", ")),
        ));
    }
    let url = url.over(old.url.clone()).map(|url| unredacted(url, old.url));
    let url = url.transpose().map_err(|reason| invalid("url", reason))?;
    let location = url.or(address.over(old.address)).or(path.over(old.path)).unwrap_or_default();
    check_length(supported[0], &location)?;
    let ca = ca.over(old.ca);
    let tls = tls.over(old.tls).unwrap_or(false);
    if ca.is_some() && !tls && !location.to_ascii_lowercase().starts_with("https:") {
        return Err(invalid("ca", "requires TLS, which this sink does not use"));
    }
    if ca.as_ref().is_some_and(|pem| pem.contains("PRIVATE KEY")) {
        return Err(invalid("ca", "must not contain a private key: give only the certificate"));
    }
    if ca.as_ref().is_some_and(|pem| pem.len() > CA_MAX) {
        return Err(invalid(
            "ca",
            format_args!("must have at most {CA_MAX} bytes: give only the root certificate"),
        ));
    }
    let rotate_bytes = rotate_bytes.over(old.rotate_bytes).unwrap_or(ROTATE_BYTES_DEFAULT);
    let keep = keep.over(old.keep).unwrap_or(ROTATED_FILES_DEFAULT);
    if kind != SinkKind::Syslog && !transport.framing.is_keep() {
        return Err(Error::invalid_field(
            "transport.framing",
            format!("`transport.framing` is not for the kind {kind}"),
        ));
    }
    let framing = transport.framing.over(old_transport.framing.over(None));
    let old_header = sink.and_then(header_name);
    let has_header =
        authorization.value().is_some() || (authorization.is_keep() && old_header.is_some());
    let header = patched_header(old_header, &transport.header, has_header)?;
    match kind {
        _ if rotate_bytes < ROTATE_BYTES_MIN => {
            Err(invalid("rotate_bytes", format_args!("must be at least {ROTATE_BYTES_MIN}")))
        }
        _ if !(1..=ROTATED_FILES_MAX).contains(&keep) => {
            Err(invalid("keep", format_args!("must be from 1 to {ROTATED_FILES_MAX}")))
        }
        SinkKind::File => Ok(Destination::File { path: location, rotate_bytes, keep }),
        SinkKind::Syslog if framing == Some(SyslogFraming::Newline) => {
            Ok(Destination::SyslogWithNewlines { address: location, tls, ca })
        }
        SinkKind::Syslog => Ok(Destination::Syslog { address: location, tls, ca }),
        SinkKind::Webhook => Ok(match header {
            Some(header) => Destination::WebhookWithHeader { url: location, ca, header },
            None => Destination::Webhook { url: location, ca },
        }),
        SinkKind::Otlp => Ok(match header.filter(|name| name != AUTHORIZATION) {
            Some(header) => Destination::OtlpWithHeader { url: location, ca, header },
            None => Destination::Otlp { url: location, ca },
        }),
    }
}

/// Validates the name of the sink's authorization header. Returns it in lowercase, or `None` if the
/// header has no value.
fn patched_header(
    old: Option<String>,
    patch: &Patch<String>,
    has_value: bool,
) -> Result<Option<String>, Error> {
    let name = patch.over(old).as_deref().unwrap_or(AUTHORIZATION).to_ascii_lowercase();
    let is_token = (1..=HEADER_NAME_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let is_reserved = ["content-", "x-strongroom-"].iter().any(|prefix| name.starts_with(prefix))
        || ["connection", "expect", "host", "transfer-encoding", "upgrade", "user-agent"]
            .contains(&&*name);
    let rule = if !is_token {
        format!(
            "must be a name of 1 to {HEADER_NAME_MAX} letters, digits, `-` or `_`, without its value"
        )
    } else if is_reserved {
        "must not be a header that HTTP or the sink itself sets".to_owned()
    } else if !has_value && patch.value().is_some() {
        "needs a value: give `options.authorization` to a webhook or otlp sink".to_owned()
    } else {
        return Ok(has_value.then_some(name));
    };
    Err(Error::invalid_field("transport.header", format!("`transport.header` {rule}")))
}

pub(super) fn check_length(option: &str, text: &str) -> Result<(), Error> {
    let fits = (1..=SINK_TEXT_MAX).contains(&text.len());
    fits.then_some(()).ok_or_else(|| {
        invalid(option, format_args!("must be given, with 1 to {SINK_TEXT_MAX} bytes"))
    })
}

pub(super) fn render(destination: Destination) -> (SinkKind, SinkOptions) {
    let none = SinkOptions::default();
    match destination {
        Destination::File { path, rotate_bytes, keep } => (
            SinkKind::File,
            SinkOptions {
                path: Some(path),
                rotate_bytes: Some(rotate_bytes),
                keep: Some(keep),
                ..none
            },
        ),
        Destination::Syslog { address, tls, ca }
        | Destination::SyslogWithNewlines { address, tls, ca } => {
            (SinkKind::Syslog, SinkOptions { address: Some(address), tls: Some(tls), ca, ..none })
        }
        Destination::Webhook { url, ca } | Destination::WebhookWithHeader { url, ca, .. } => {
            (SinkKind::Webhook, SinkOptions { url: Some(url), ca, ..none })
        }
        Destination::Otlp { url, ca } | Destination::OtlpWithHeader { url, ca, .. } => {
            (SinkKind::Otlp, SinkOptions { url: Some(url), ca, ..none })
        }
    }
}

pub(super) fn render_transport(destination: &Destination) -> SinkTransport {
    let (framing, header) = match destination {
        Destination::SyslogWithNewlines { .. } => (Some(SyslogFraming::Newline), None),
        Destination::WebhookWithHeader { header, .. }
        | Destination::OtlpWithHeader { header, .. } => (None, Some(header.clone())),
        Destination::File { .. }
        | Destination::Syslog { .. }
        | Destination::Webhook { .. }
        | Destination::Otlp { .. } => (None, None),
    };
    SinkTransport { framing: framing.into(), header: header.into() }
}

/// The name of the authorization header that the sink sends, if any.
pub(super) fn header_name(sink: &Sink) -> Option<String> {
    let has_default = matches!(sink.destination, Destination::Otlp { .. }) && sink.secret.is_some();
    render_transport(&sink.destination).header.over(has_default.then(|| AUTHORIZATION.to_owned()))
}

/// Builds the client for a sink. Each node checks the destination against its own configuration,
/// even if the leader accepted it.
pub(super) fn build_client(
    node: &AuditOptions,
    destination: &Destination,
    has_secret: bool,
    positioned: Revision,
) -> Result<SinkClient, DestinationError> {
    let proxy = node.proxy.as_ref();
    let certificate = node.client_certificate.as_ref();
    let parse = |url, ca: &Option<String>| {
        let url = Url::parse(url, ca.as_deref(), &node.hosts)?;
        let url = url.with_proxy(proxy).with_client_certificate(certificate);
        if has_secret { url.require_confidential() } else { Ok(url) }
    };
    match destination {
        Destination::File { path, rotate_bytes, keep } => {
            LogFile::new(&node.sink_directory, path, (*rotate_bytes, *keep), positioned.0)
                .map(SinkClient::File)
        }
        Destination::Syslog { address, tls, ca }
        | Destination::SyslogWithNewlines { address, tls, ca } => {
            let mut remote = RemoteEndpoint::parse(address, &node.hosts)?.with_proxy(proxy);
            if *tls {
                remote = remote.with_tls(ca.as_deref())?.with_client_certificate(certificate);
            }
            let framing = render_transport(destination).framing.over(None);
            Ok(SinkClient::Syslog(remote, framing.unwrap_or(SyslogFraming::OctetCounting)))
        }
        Destination::Webhook { url, ca } | Destination::WebhookWithHeader { url, ca, .. } => {
            parse(url, ca).map(SinkClient::Webhook)
        }
        Destination::Otlp { url, ca } | Destination::OtlpWithHeader { url, ca, .. } => {
            parse(url, ca).map(SinkClient::Otlp)
        }
    }
}
