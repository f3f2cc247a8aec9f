//! From the options that a caller gives to the destination of a sink, and from that to its outlet.

use decision::Error;
use domain::Destination;
use outbound::{LogFile, Outlet, Remote, Unfit, Url};
use terms::Revision;
use terms::limits::{KEEP_MAX, ROTATE_BYTES_MIN, SINK_TEXT_MAX};
use wire::{Patch, SecretText, SinkKind, SinkOptions, SinkOptionsPatch};

use crate::ledger::Options;

const ROTATE_BYTES: u64 = 100 << 20;
const KEEP: u32 = 5;
/// A sink is one record of the state.
const CA_MAX: usize = 3_000;

/// The options of a kind. The first says where it is.
pub(super) fn names(kind: SinkKind) -> [&'static str; 3] {
    match kind {
        SinkKind::File => ["path", "rotate_bytes", "keep"],
        SinkKind::Syslog => ["address", "tls", "ca"],
        SinkKind::Webhook => ["url", "secret", "ca"],
        SinkKind::Otlp => ["url", "authorization", "ca"],
    }
}

pub(super) fn invalid(option: &str, why: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("`options.{option}` {why}"))
}

pub(super) fn patched(
    kind: SinkKind,
    old: SinkOptions,
    patch: &SinkOptionsPatch,
) -> Result<Destination, Error> {
    let SinkOptionsPatch { url, address, tls, ca, path, rotate_bytes, keep, secret, authorization } =
        patch;
    let kept = [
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
    let own = names(kind);
    if let Some((foreign, _)) = kept.iter().find(|(name, is_kept)| !is_kept && !own.contains(name))
    {
        return Err(invalid(
            foreign,
            format_args!("is not for the kind {kind}, which takes {}", own.join(", ")),
        ));
    }
    let place =
        url.over(old.url).or(address.over(old.address)).or(path.over(old.path)).unwrap_or_default();
    check_length(own[0], &place)?;
    let (ca, tls) = (ca.over(old.ca), tls.over(old.tls).unwrap_or(false));
    if ca.is_some() && !tls && !place.to_ascii_lowercase().starts_with("https:") {
        return Err(invalid("ca", "is for TLS, which this sink would not use"));
    }
    if ca.as_ref().is_some_and(|pem| pem.contains("PRIVATE KEY")) {
        return Err(invalid("ca", "has a private key: give the certificate alone"));
    }
    if ca.as_ref().is_some_and(|pem| pem.len() > CA_MAX) {
        return Err(invalid("ca", format_args!("has at most {CA_MAX} bytes: give the root alone")));
    }
    let (rotate_bytes, keep) = (
        rotate_bytes.over(old.rotate_bytes).unwrap_or(ROTATE_BYTES),
        keep.over(old.keep).unwrap_or(KEEP),
    );
    match kind {
        _ if rotate_bytes < ROTATE_BYTES_MIN => {
            Err(invalid("rotate_bytes", format_args!("must be at least {ROTATE_BYTES_MIN}")))
        }
        _ if !(1..=KEEP_MAX).contains(&keep) => {
            Err(invalid("keep", format_args!("must be from 1 to {KEEP_MAX}")))
        }
        SinkKind::File => Ok(Destination::File { path: place, rotate_bytes, keep }),
        SinkKind::Syslog => Ok(Destination::Syslog { address: place, tls, ca }),
        SinkKind::Webhook => Ok(Destination::Webhook { url: place, ca }),
        SinkKind::Otlp => Ok(Destination::Otlp { url: place, ca }),
    }
}

/// What becomes of the secret. `given_for` is the destination of the one that the sink has.
pub(super) fn secret<'a>(
    destination: &Destination,
    given_for: Option<&Destination>,
    patch: &'a SinkOptionsPatch,
) -> Result<&'a Patch<SecretText>, Error> {
    if let Destination::Webhook { .. } = destination {
        if !patch.secret.is_keep() || given_for.is_none() {
            check_length("secret", patch.secret.value().map_or("", SecretText::expose))?;
        }
        return Ok(&patch.secret);
    }
    match &patch.authorization {
        // It travels as it is, so whoever could redirect it could read it.
        Patch::Keep if given_for.is_some_and(|old| old != destination) => {
            Err(invalid("authorization", "must be given again for another `url` or `ca`"))
        }
        Patch::Set(value) if value.expose().contains(char::is_control) => {
            Err(invalid("authorization", "must be one line"))
        }
        set @ Patch::Set(value) => check_length("authorization", value.expose()).map(|()| set),
        other @ (Patch::Keep | Patch::Clear) => Ok(other),
    }
}

fn check_length(option: &str, text: &str) -> Result<(), Error> {
    let fits = (1..=SINK_TEXT_MAX).contains(&text.len());
    fits.then_some(()).ok_or_else(|| {
        invalid(option, format_args!("must be given, with 1 to {SINK_TEXT_MAX} bytes"))
    })
}

pub(super) fn shown(destination: Destination) -> (SinkKind, SinkOptions) {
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
        Destination::Syslog { address, tls, ca } => {
            (SinkKind::Syslog, SinkOptions { address: Some(address), tls: Some(tls), ca, ..none })
        }
        Destination::Webhook { url, ca } => {
            (SinkKind::Webhook, SinkOptions { url: Some(url), ca, ..none })
        }
        Destination::Otlp { url, ca } => {
            (SinkKind::Otlp, SinkOptions { url: Some(url), ca, ..none })
        }
    }
}

/// Each node judges by its own configuration, whatever the leader has taken.
pub(super) fn outlet(
    node: &Options,
    destination: &Destination,
    has_secret: bool,
    positioned: Revision,
) -> Result<Outlet, Unfit> {
    let parse = |url, ca: &Option<String>| {
        let url = Url::parse(url, ca.as_deref(), &node.hosts)?;
        if has_secret { url.private() } else { Ok(url) }
    };
    match destination {
        Destination::File { path, rotate_bytes, keep } => {
            LogFile::new(&node.folder, path, (*rotate_bytes, *keep), positioned.0).map(Outlet::File)
        }
        Destination::Syslog { address, tls: false, .. } => {
            Remote::parse(address, &node.hosts).map(Outlet::Syslog)
        }
        Destination::Syslog { address, tls: true, ca } => {
            Remote::parse(address, &node.hosts)?.with_tls(ca.as_deref()).map(Outlet::Syslog)
        }
        Destination::Webhook { url, ca } => parse(url, ca).map(Outlet::Webhook),
        Destination::Otlp { url, ca } => parse(url, ca).map(Outlet::Otlp),
    }
}
