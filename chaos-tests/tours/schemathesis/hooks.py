"""What schemathesis may not reach, and when a request that the schema allows may be refused after all.

TOUR_OWN_TOKENS and TOUR_OWN_BINDINGS are the ids of tokens and bindings that must not be revoked, TOUR_QUORUM the ids
of nodes that must stay.
"""

import os
import re
from typing import Any

import schemathesis
from schemathesis.core.jsonschema import make_validator
from schemathesis.core.parameters import ParameterLocation
from schemathesis.specs.openapi.checks import negative_data_rejection

OWN_TOKENS = os.environ["TOUR_OWN_TOKENS"].split(",")
OWN_BINDINGS = os.environ["TOUR_OWN_BINDINGS"].split(",")
QUORUM = os.environ["TOUR_QUORUM"].split(",")

# Codes and details of what depends on the state, on a clock or on a signature, so that no schema can tell it.
# Not all generators read the same pattern for invisible characters.
REASONS = [
    ("malformed", "`page_token`"),
    ("invalid_argument", r"`(ttl|after|page_token|rotation\.period)`|must be from \d+s|statement|X25519|`recipients\["),
    ("invalid_argument", "invisible character|visible text"),
    ("invalid_argument", r"`certificate_names\[|(issuer takes|record takes|KEK share has) \d+ bytes, but must"),
    ("invalid_argument", r"`(options\.|filter\.|witnesses\[|audit\.\w+_interval|position`|before`|from`)|at most \d+ sinks"),
    ("invalid_argument", "in the future|to a later time|added later|`draft_algorithms`|`kmip.ecb`"),
    ("invalid_argument", r"the primary version|`digest` has \d+ bytes"),
    # What one field allows of another is said in words: generators of clients do not read such conditions.
    ("invalid_argument", r"`purpose` must be|after `activate_at`|less than `period`|needs a `period`"),
    ("invalid_argument", "`exportable` contradicts `export`|with `azure_kid`, `scheme` must be"),
    ("malformed", "`version` must be a positive number, and needs `key`"),
    ("invalid_argument", r"`derivation` needs|`(to_)?context` is required|the IV has \d+ bytes, but"),
    ("invalid_argument", r"the attributes and links have \d+ bytes"),
    ("malformed", "signature` must be standard base64"),
    # Texts with a grammar of their own.
    ("malformed", "`public_key`"),
    ("invalid_argument", r"the claim `\w+` must be"),
    ("invalid_argument", "PEM|the subject|alternative name"),
    ("invalid_argument", "`subject` must be token:"),
    # A rule of a namespace covers only keys and actions in that namespace.
    ("invalid_argument", "`exempt` must name at least one key|can wait for approval in namespace:"),
    ("invalid_policy", ""),
    ("invalid_argument", r"`(source\[|context\.source`|keys\[|roots_pem`|ca_pem`)"),
    ("invalid_argument", "`url` must be 1 to|`groups` must be group:"),
    ("invalid_argument", "`(certificate_pem|jwks_url)`: "),
    # Which fields go with which kind of sink.
    ("invalid_argument", r"`transport\.(framing` is not for|header` (needs a value|must not be))"),
    # Which fields go with which method of a login, or with which kind of issuer.
    ("malformed", "the methods `jwt` and `kubernetes` take"),
    ("invalid_argument", "would do nothing for this issuer|`audiences` needs"),
    # Names that mean something else, or nothing, in this cluster.
    ("invalid_argument", "that does not exist|no machine|cannot authenticate|`operator` is a cluster-wide role"),
    ("invalid_argument", r"no node has `\[signing_tokens|`object` must have 1 to \d+ bytes"),
    ("invalid_argument", "`principal` must be a machine of this namespace"),
    ("invalid_argument", "must not be `schema`|must not be named `machine`"),
    ("invalid_argument", "this credential is not a session|`(recipient|public_key)` (is not|must be) a valid"),
    ("invalid_argument", "the policy test takes too long"),
    # A JWK and claims may have members of any kind, but no number is larger than a double.
    ("malformed", r"`(keys\[|claims).*number out of range"),
    ("quota_exceeded", ""),
    ("cryptographic_failure", ""),
    ("idempotency_key_reused", ""),
    ("revision_mismatch", ""),
    ("unsupported_for_key", ""),
]


def is_valid(case: Any) -> bool:
    """Whether the request is one that the schema allows."""
    return bool(case.meta and case.meta.generation.mode.is_positive)


def as_written(value: Any) -> Any:
    """JSON Schema takes 128.0 for an integer; parsers with types do not, and nobody writes it."""
    if isinstance(value, dict):
        return {name: as_written(item) for name, item in value.items()}
    if isinstance(value, list):
        return [as_written(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def is_refused_by_item(response: Any, case: Any) -> bool:
    """A batch is answered with 200 and refuses its items one by one. Whether the schema allows all that it took."""
    items = case.body.get("batch") if isinstance(case.body, dict) else None
    if response.status_code != 200 or not isinstance(items, list) or not items or not case.meta:
        return False
    if "results" not in response.json():
        return False
    if any(it.mode.is_negative for place, it in case.meta.components.items() if place != ParameterLocation.BODY):
        return False
    taken = [item for item, result in zip(items, response.json()["results"], strict=True) if "problem" not in result]
    schema = case.operation.get_body_for_media_type(case.media_type).validation_schema
    validator = make_validator(schema, case.operation.schema.adapter.jsonschema_validator_cls)
    return not taken or bool(validator.is_valid({**case.body, "batch": taken}))


@schemathesis.hook
def before_call(_context: Any, case: Any, _kwargs: Any) -> None:
    operation = case.operation.definition.raw["operationId"].removesuffix("_in_namespace")
    path = case.path_parameters or {}
    if operation == "revoke_token" and path.get("id") in OWN_TOKENS:
        path["id"] = "0" * 32
    if operation == "revoke_principal" and any(own in str(case.body) for own in OWN_TOKENS):
        case.body = {"principal": "user:tour/ann"}
    if operation.startswith("delete_binding") and path.get("id") in OWN_BINDINGS:
        path["id"] = "0" * 32
    if operation in ("freeze_namespace", "update_namespace") and path.get("ns") == "default":
        # A freeze or a quota there would refuse the rest of the run.
        path["ns"] = "tour"
    if operation == "put_issuer" and (case.query or {}).get("dry_run") in (None, False, "false"):
        # The cluster would fetch keys from whatever the body names.
        case.query = {**(case.query or {}), "dry_run": "true"}
    if operation in ("cordon_node", "remove_node") and str(path.get("id")) in QUORUM:
        path["id"] = 1 << 40
    options = case.body.get("options") if isinstance(case.body, dict) else None
    if isinstance(options, dict) and isinstance(options.get("path"), str):
        # A cluster for development would write it anywhere on this machine.
        options["path"] = options["path"].replace("/", "-")
    if is_valid(case):
        case.body = as_written(case.body)
        # Some headers are made of letters and digits only, whatever their pattern says.
        for name in ["If-Match", "If-None-Match"]:
            revision = (case.headers or {}).get(name)
            if revision is not None and not re.fullmatch(r'"[0-9]+"|\*', str(revision)):
                del case.headers[name]


@schemathesis.check
def what_the_schema_allows_is_taken(_context: Any, response: Any, case: Any) -> None:
    if not is_valid(case) or response.status_code not in (400, 412, 413, 415, 422):
        return
    problem = response.json()
    code, detail = problem["code"], problem.get("detail", "")
    if not any(code == known and re.search(reason, detail) for known, reason in REASONS):
        raise AssertionError(f"{code}: {detail}")


@schemathesis.check
def what_the_schema_forbids_is_refused(context: Any, response: Any, case: Any) -> bool | None:
    """Without requests that are only called wrong."""
    description = str(case.meta and case.meta.phase.data.description)
    if description.lower().endswith("positive test case"):
        return None
    if is_refused_by_item(response, case):
        return None
    if case.body is None and case.operation.definition.raw.get("requestBody", {}).get("required") is False:
        # The document says in words that `null` counts as an omitted body.
        return None
    refused: bool | None = negative_data_rejection(context, response, case)
    return refused
