"""How a client reaches and trusts a cluster: arguments first, then the variables that the command line takes."""

import codecs
import os
import re
import ssl
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from ._reloading import Reloading
from ._trusted import trusted_certificates
from .problems import ConfigurationError

File = str | os.PathLike[str]

PORT = 8443
LOCAL = f"https://127.0.0.1:{PORT}"
NAMESPACE = re.compile("[a-z0-9][a-z0-9-]{0,62}")
REQUEST_ID_PREFIX_MAX = 95
"""A node replaces a request id of more than 128 characters, and the client adds a dot and 32 random ones."""
VISIBLE_ASCII = re.compile("[!-~]*")
CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Settings:
    """Everything a client needs to connect."""

    addresses: list[str]
    token: str | None = field(repr=False)
    tls: Reloading[ssl.SSLContext]
    has_certificate_files: bool
    may_have_certificate: bool
    distrust: str
    """What to say of a node whose certificate `trust` does not accept, and what helps."""

    @property
    def trust(self) -> ssl.SSLContext:
        """The context for the current content of the CA and client certificate files."""
        return self.tls.get()

    @staticmethod
    def of(
        addresses: str | Iterable[str] | None,
        token: str | None,
        cacert: str | os.PathLike[str] | ssl.SSLContext | None,
        environment: Mapping[str, str] = os.environ,
        *,
        client_cert: File | None = None,
        client_key: File | None = None,
    ) -> Settings:
        """The settings, where an argument that is `None` stands for its variable."""
        if addresses is None:
            addresses = environment.get("STRONGROOM_ADDR") or LOCAL
        if isinstance(addresses, str):
            addresses = addresses.split(",")
        nodes = [address(text) for text in addresses if text.strip()]
        if not nodes:
            raise ConfigurationError("at least one node address must be given")
        if token is None:
            token = environment.get("STRONGROOM_TOKEN", "")
        source = "`cacert`"
        if cacert is None:
            source, cacert = "STRONGROOM_CACERT", environment.get("STRONGROOM_CACERT") or None
        # A context of the caller's is not changed, and may have a certificate.
        is_foreign = isinstance(cacert, ssl.SSLContext)
        if is_foreign and (client_cert or client_key):
            raise ConfigurationError("when `cacert` is an SSLContext, you must load the client certificate into it")
        identity = [] if is_foreign else certificate_files(client_cert, client_key, environment)
        advice = distrust(None if cacert is None else source)
        has_files = bool(identity)
        return Settings(
            nodes, checked(token.strip()), tls(cacert, identity), has_files, is_foreign or has_files, advice
        )


def checked_namespace(name: str | None, environment: Mapping[str, str] = os.environ) -> str | None:
    """The namespace that is given, or that of the variable. `None` where both are absent or empty."""
    name = environment.get("STRONGROOM_NAMESPACE", "") if name is None else name
    if name and not NAMESPACE.fullmatch(name):
        raise ConfigurationError(f"a namespace must be 1 to 63 lowercase letters, digits or hyphens, not {name!r}")
    return name or None


def checked_request_id_prefix(prefix: str) -> str:
    """The prefix, if a node keeps the request ids that begin with it."""
    if not isinstance(prefix, str):
        raise TypeError(f"prefix must be str, not {type(prefix).__name__}")
    if not (1 <= len(prefix) <= REQUEST_ID_PREFIX_MAX and VISIBLE_ASCII.fullmatch(prefix)):
        raise ConfigurationError(
            f"a request id prefix must be 1 to {REQUEST_ID_PREFIX_MAX} visible ASCII characters, without spaces"
        )
    return prefix


def certificate_files(chain: File | None, key: File | None, environment: Mapping[str, str]) -> list[Path]:
    """The file of the client certificate, if any, and that of its key if it is separate."""
    if chain is None:
        chain = environment.get("STRONGROOM_CLIENT_CERT") or None
        key = key or environment.get("STRONGROOM_CLIENT_KEY") or None
    if chain is None:
        if key is not None:
            raise ConfigurationError("a client key needs `client_cert` or STRONGROOM_CLIENT_CERT")
        return []
    # Absolute, because a daemon changes its directory. Not resolved, because Kubernetes renews by moving a link.
    return [Path(file).absolute() for file in (chain, key) if file is not None]


def tls(cacert: File | ssl.SSLContext | None, identity: list[Path]) -> Reloading[ssl.SSLContext]:
    """A context that follows the files of the CA and the client certificate."""
    files = list(identity)
    if isinstance(cacert, str | os.PathLike) and "-----BEGIN " not in os.fspath(cacert):
        cacert = Path(cacert).absolute()
        files.append(cacert)

    def load() -> ssl.SSLContext:
        context = trust(cacert)
        if identity:
            load_certificate(context, *identity)
        return context

    return Reloading(files, load)


def load_certificate(context: ssl.SSLContext, chain: Path, key: Path | None = None) -> None:
    """Make the context present a client certificate."""
    try:
        # Without a password OpenSSL would ask for one on the terminal.
        context.load_cert_chain(chain, key, password="")
    except (OSError, ValueError) as error:
        needs = "the certificate and key must be PEM files, and the key must not be encrypted"
        raise ConfigurationError(f"the client certificate cannot be used ({needs}): {error}") from None


def credential_file(file: File) -> Reloading[str]:
    """The token, JWT or secret in a file that may be renewed."""
    # The name is left out of errors, in case the caller passed the credential in its place.
    path = Path(file).absolute()

    def load() -> str:
        try:
            content = path.read_bytes()
        except OSError as error:
            raise ConfigurationError(f"the credential file cannot be read: {error.strerror}") from None
        is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        if token := checked(content.decode("utf-16" if is_utf16 else "utf-8-sig", "replace").strip()):
            return token
        raise ConfigurationError(f"the credential file {path} is empty")

    return Reloading([path], load)


def checked(token: str) -> str | None:
    """The token, if it can be sent. An error does not contain it."""
    if not VISIBLE_ASCII.fullmatch(token):
        raise ConfigurationError("the token must contain only visible ASCII characters, without spaces")
    return token or None


def trust(cacert: str | os.PathLike[str] | ssl.SSLContext | None) -> ssl.SSLContext:
    """Trusts the given CA only, a file or the PEM text itself; without one, the authorities of the system."""
    if isinstance(cacert, ssl.SSLContext):
        return cacert
    try:
        context = ssl.create_default_context(cadata=None if cacert is None else certificates(os.fspath(cacert)))
    except (OSError, ValueError) as error:
        # An SSLError is an OSError. Its text contains no part of the file.
        raise ConfigurationError(f"the CA cannot be used: {error}") from None
    return context


def distrust(source: str | None) -> str:
    """What is wrong with a certificate of an authority that the client was not told to trust."""
    if source is None:
        return (
            "no authority of the system signed the certificate of the node: "
            "set STRONGROOM_CACERT or `cacert` to the CA of its cluster"
        )
    return f"the CA in {source} did not sign the certificate of the node: set {source} to the CA of its cluster"


def certificates(cacert: str) -> str:
    """The certificates of a file, or of the PEM text itself. Comments and other sections are left out."""
    content = os.fsencode(cacert) if "-----BEGIN " in cacert else Path(cacert).read_bytes()
    found = CERTIFICATE.findall(content) + trusted_certificates(content)
    if not found:
        raise ValueError("no PEM certificate was found")
    return b"\n".join(found).decode("ascii")


def address(text: str) -> str:
    """`https://host:port`, of `host`, `host:port` or `https://host:port`."""

    def wrong(why: str) -> ConfigurationError:
        return ConfigurationError(f"{text!r} is not a valid node address: {why}")

    text = text.strip().removesuffix("/")
    scheme, separator, rest = text.rpartition("://")
    if separator and scheme != "https":
        raise wrong("only https is supported")
    try:
        parts = urlsplit(f"https://{rest}")
        host, port = parts.hostname, PORT if parts.port is None else parts.port
        # This would fail when the client connects.
        (host or "").encode("idna").decode("idna")
    except ValueError:
        raise wrong("it is malformed") from None
    if not host or not VISIBLE_ASCII.fullmatch(rest):
        raise wrong("it has no valid host")
    if parts.path or parts.query or parts.fragment or "@" in rest or "?" in rest or "#" in rest:
        raise wrong("it must have a host and a port only")
    return f"https://{f'[{host}]' if ':' in host else host}:{port}"
