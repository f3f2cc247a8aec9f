"""One request and its answer, not bound to a connection."""

import re
import secrets
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, NamedTuple, Self
from urllib.parse import quote, urlencode

from ._encoding import TakesBytes, encode, parse
from ._http import Response
from ._settings import VISIBLE_ASCII
from .problems import ConfigurationError, Problem, StrongroomError, UnexpectedAnswer

Option = str | int | bool | None
Options = Mapping[str, Option]

IDEMPOTENCY_KEY_MAX = 255
UNAUTHENTICATED, TOO_MANY = 401, 429
BATCH_ITEM_SECONDS = 0.006
LOGIN = "/v1/auth/login"
JSON_BODY = {"Content-Type": "application/json"}
METHOD = re.compile("[A-Za-z]+")
PATH_PUNCTUATION = "/?%:@!$&'()*+,;=[]"
ENCODED_PATH = re.compile(rf"/[\w.~{re.escape(PATH_PUNCTUATION)}-]*", re.ASCII)
UNRESERVED = re.compile(r"[\w.~-]+", re.ASCII)
RECEIPT_DIGITS_MAX = 20
OPERATION = re.compile(r"/v1/(namespaces/[^/]+/)?(keys/.*|decrypt|random|hash)")
OF_A_NAMESPACE = re.compile(
    r"/v1/(?!policies/schema$)((keys|tokens|bindings|policies|machines|client-certificates)(/.*)?"
    r"|decrypt|random|hash|jwks|backup-recipient|explain|who-can|who-could|permissions|approval-rules(/.*)?"
    r"|(access-keys|aliases|grants)(/.*)?|audit/activity|audit/tail|audit/entries(/[^/]*)?)"
)


class PendingImport(NamedTuple):
    """An import that must be sent again unchanged, because it waits for approval or may have succeeded."""

    import_id: str
    sealed: bytes
    expires_at: datetime


@dataclass(slots=True)
class Request:
    """A request that is not bound to a node yet."""

    method: str
    path: str
    """Percent-encoded, with the query."""
    content: bytes = field(default=b"", repr=False)
    idempotency_key: str | None = None
    """Every change has one: with it, the cluster makes the change once."""
    headers: Mapping[str, str] = field(default_factory=dict)
    is_dry_run: bool = False
    is_repeated: bool = True
    """Whether it is sent again after an attempt without an answer."""
    extra_seconds: float = 0.0
    """How much longer than usual a node may work on it."""
    is_divisible: bool = False
    """Whether it is a batch of several items."""

    def __post_init__(self) -> None:
        if ENCODED_PATH.fullmatch(self.path):
            return
        if not self.path.startswith("/"):
            raise ConfigurationError(f"the path must begin with a slash, as in /v1/keys; got {self.path!r}")
        if not self.path.isprintable():
            raise ConfigurationError(f"the path must not contain control characters; got {self.path!r}")
        self.path = quote(self.path, safe=PATH_PUNCTUATION)

    @classmethod
    def read(cls, path: str, query: Mapping[str, str] | None = None) -> Self:
        """A read."""
        return cls("GET", with_query(path, query))

    @classmethod
    def use(cls, path: str, body: object) -> Self:
        """A use of a key. It changes nothing, so it may be repeated as it is."""
        return cls("POST", path, encode(body), headers=JSON_BODY)

    @classmethod
    def login(cls, body: Mapping[str, object]) -> Self:
        """A login has no idempotency key, and the secret of a machine may be good for one only."""
        return replace(cls.use(LOGIN, body), is_repeated="secret" not in body)

    @classmethod
    def batch(cls, path: str, items: list[bytes]) -> Self:
        """Many uses at once. The items are JSON already."""
        content, extra_seconds = b'{"batch":[%b]}' % b",".join(items), len(items) * BATCH_ITEM_SECONDS
        return cls("POST", path, content, headers=JSON_BODY, extra_seconds=extra_seconds, is_divisible=len(items) > 1)

    @classmethod
    def change(
        cls,
        method: str,
        path: str,
        body: object = None,
        *,
        idempotency_key: str | None = None,
        revision: int | None = None,
        dry_run: bool = False,
    ) -> Self:
        """A change, with the `Idempotency-Key` of the caller or a new one."""
        if not METHOD.fullmatch(method):
            raise ConfigurationError(f"the method must be an HTTP method, such as POST; got {method!r}")
        method = method.upper()
        key = secrets.token_hex(16) if idempotency_key is None else idempotency_key
        if not 1 <= len(key) <= IDEMPOTENCY_KEY_MAX or not VISIBLE_ASCII.fullmatch(key):
            raise ConfigurationError(f"idempotency_key must be 1 to {IDEMPOTENCY_KEY_MAX} visible ASCII characters")
        headers = {"Idempotency-Key": key}
        if revision is not None:
            headers["If-Match"] = f'"{int(revision)}"'
        if dry_run:
            path = with_query(path, {"dry_run": "true"})
        if body is None:
            return cls(method, path, b"", key, headers, dry_run)
        return cls(method, path, encode(body), key, headers | JSON_BODY, dry_run)

    def is_operation(self) -> bool:
        """Whether this is a cryptographic operation. Some queries are repeatable `POST` requests too."""
        is_use = self.method == "POST" and self.idempotency_key is None and self.is_repeated
        return is_use and OPERATION.fullmatch(self.path.partition("?")[0]) is not None

    @contextmanager
    def named_in_errors(self) -> Iterator[None]:
        """After an error that leaves a doubt, the change can be repeated with its key. Reads and uses leave none."""
        try:
            yield
        except StrongroomError as error:
            error.idempotency_key = self.idempotency_key
            error.is_definite = error.is_definite or (self.idempotency_key is None and self.is_repeated)
            raise


@dataclass(frozen=True, slots=True)
class DataKeyRequest(TakesBytes):
    """The body of a request for a data key."""

    bits: int
    aad: bytes
    wrapped_only: bool = False
    recipient: bytes | None = None
    context: bytes | None = None


@dataclass(frozen=True, slots=True)
class Digest:
    """The answer to hash."""

    digest: bytes


@dataclass(frozen=True, slots=True)
class Jwks:
    """The published keys."""

    keys: list[dict[str, str]]


@dataclass(frozen=True, slots=True)
class KeyBackup:
    """The answer to the backup of a key."""

    backup: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class BackupRecipient:
    """The public key for backups from other lineages."""

    recipient: bytes


@dataclass(frozen=True, slots=True)
class Random:
    """The answer to random."""

    random: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class DryRun:
    """The answer to a dry run. Another one means that something took `dry_run` out of the request."""

    dry_run: bool


@dataclass(slots=True)
class Answer:
    """An answer with any status."""

    status: int
    content: bytes = field(default=b"", repr=False)
    retry_after: float | None = None
    request_id: str = ""
    receipt: int | None = None
    refuses_the_credential: bool = False
    """It is the 429 that a node answers in place of 401 after many failures from one address."""

    @classmethod
    def of(cls, response: Response) -> Self:
        """What is needed of an HTTP response."""
        status, headers = response.status, response.headers
        after, leaf = headers.get(b"retry-after", b""), headers.get(b"x-strongroom-audit", b"")
        retry_after = float(after) if after.isdigit() else None
        receipt = int(leaf) if leaf.isdigit() and len(leaf) <= RECEIPT_DIGITS_MAX else None
        request_id = headers.get(b"x-request-id", b"").decode("latin-1")
        refuses = status == TOO_MANY and b"www-authenticate" in headers
        return cls(status, response.take_body(), retry_after, request_id, receipt, refuses)

    def problem(self) -> dict[str, Any] | None:
        """The RFC 9457 document, when the answer is one."""
        if self.is_success():
            return None
        try:
            document = parse(self.content)
        except ValueError:
            return None
        return document if isinstance(document, dict) and "code" in document else None

    def is_success(self) -> bool:
        """Whether the node did what it was asked."""
        return 200 <= self.status < 300  # noqa: PLR2004

    def is_server_error(self) -> bool:
        """Whether the node, or a proxy in front of it, failed."""
        return self.status >= 500  # noqa: PLR2004

    def sends_elsewhere(self) -> bool:
        """Whether this node cannot serve while another one may, perhaps behind the same address."""
        return (self.problem() or {}).get("code") in ("no_leader", "shutting_down")

    def missed_the_deadline(self) -> bool:
        """Whether the node gave up because the request took too long."""
        return self.status == TOO_MANY and (self.problem() or {}).get("subcode") == "deadline"

    def is_unauthenticated(self) -> bool:
        """Whether the node rejected the credential, and so did nothing."""
        return self.status == UNAUTHENTICATED or self.refuses_the_credential

    def raise_for_no_token(self) -> None:
        """Say what helps if the node refused a request that had no token."""
        if self.status == UNAUTHENTICATED and (problem := self.problem()):
            raise Problem.of({**problem, "detail": "no token was given: set STRONGROOM_TOKEN or `token`"})

    def document(self) -> Any:
        """The JSON of a success. Raises the problem otherwise."""
        if problem := self.problem():
            raise with_receipt(Problem.of(problem), self.receipt)
        if not self.is_success():
            raise UnexpectedAnswer(f"the response has status {self.status} but is not a Strongroom error")
        return self.json()

    def json(self) -> Any:
        """The JSON of an answer with any status. An empty one is `None`."""
        try:
            return parse(self.content or b"null")
        except ValueError:
            pass
        # Raised here, so that the error does not refer to the text, which may contain a plaintext.
        raise UnexpectedAnswer("the response is not JSON")


def with_receipt[T](result: T, receipt: int | None) -> T:
    """Set the receipt of a new result or problem, if it has a place for one. No caller may have seen it yet."""
    if hasattr(result, "receipt"):
        object.__setattr__(result, "receipt", receipt)
    return result


def with_query(path: str, query: Mapping[str, str] | None) -> str:
    """A path with its query string."""
    return f"{path}?{urlencode(query)}" if query else path


def query_of(options: Options) -> dict[str, str]:
    """The query for keyword arguments. `from_` stands for `from`, and `None` leaves a parameter out."""
    return {
        name.removesuffix("_"): str(value).lower() if isinstance(value, bool) else str(value)
        for name, value in options.items()
        if value is not None
    }


def path_in(namespace: str | None, path: str) -> str:
    """The path of a call in a namespace. What belongs to the cluster, or names a namespace already, stays."""
    if namespace is None or not OF_A_NAMESPACE.fullmatch(path.partition("?")[0]):
        return path
    return f"/v1/namespaces/{namespace}{path.removeprefix('/v1')}"


def consistency(stale: bool) -> dict[str, str]:
    """The query of a read that any node may answer from its own state."""
    return {"consistency": "stale"} if stale else {}


def label_query(label: str | tuple[str, str]) -> str:
    """`name:value`, of a tuple or of text. Text may have `=` between them, or `:` as for the command line."""
    match re.split("[=:]", label, maxsplit=1) if isinstance(label, str) else label:
        case [str() as name, str() as value] if name and ":" not in name:
            return f"{name}:{value}"
    raise TypeError(f'a label must be "name=value" or ("name", "value"), with no colon in the name; got {label!r}')


def segment(name: str) -> str:
    """A name as one part of a path: it cannot add to the path or the query."""
    if name in ("", ".", ".."):
        raise ConfigurationError(f"{name!r} is not a valid name")
    return name if UNRESERVED.fullmatch(name) else quote(name, safe="")


def key_path(name: str, verb: str = "") -> str:
    """The path of a key, or of what can be done with it."""
    return f"/v1/keys/{segment(name)}{verb}"


def version_path(name: str, version: int, verb: str) -> str:
    """The path of what can be done with a version of a key."""
    return key_path(name, f"/versions/{int(version)}{verb}")
