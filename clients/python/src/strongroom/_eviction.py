"""Decides which cached data keys a response makes unusable."""

import base64
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from urllib.parse import unquote

from ._encoding import parse
from ._envelope_format import key_id_of
from ._key_cache import Scope, Tag, cached_ids, decryption_tags
from ._request import Answer, Request, path_in
from .problems import CryptographicFailure, Frozen, InvalidArgument, Malformed, Problem, TooLarge, Unauthenticated

KEY_ROUTE = re.compile(r"/v1/namespaces/([^/]+)/(?:keys(?:/([^/]+))?/?)?([^/]*)")
USES = {"encrypt", "decrypt", "reencrypt", "data-key", "data-key-pair"}
NAME_CHANGES = {"", "link", "import", "release-name", "restore-name"}
"""Creating and restoring a key have no verb after the key's place in the path."""


def is_refusal(error: object) -> bool:
    """Whether the cluster has rejected a request, as opposed to being overloaded or unavailable."""
    return isinstance(error, Problem) and 400 <= error.status < 500 and error.status != 429  # noqa: PLR2004


def refused_tags(scope: Scope, problem: Problem, *keys: str | None) -> set[Tag]:
    """What to evict after a use of these keys has failed."""
    if not is_refusal(problem) or isinstance(problem, InvalidArgument | Malformed | TooLarge | Unauthenticated):
        return set()
    if isinstance(problem, Frozen):
        return {scope.namespace_tag()}
    tags = scope.key_tags(*keys)
    # The cause is usually a damaged ciphertext, but this code also hides a forbidden decryption.
    return decryption_tags(tags) if isinstance(problem, CryptographicFailure) else tags


def evicted_tags(scope: Scope, request: Request, answer: Answer) -> set[Tag]:
    """What to evict after this response, which the caller has not validated yet."""
    route = KEY_ROUTE.fullmatch(path_in(scope.namespace, request.path).partition("?")[0])
    if not route:
        return set()
    scope, key, verb = scope._replace(namespace=route[1]), unquote(route[2] or ""), route[3]
    is_name_change = request.method == "POST" and verb in NAME_CHANGES
    has_failed_use = verb in USES and (not answer.is_success() or b'"problem"' in answer.content)
    # Most responses concern no cached key, and need not be parsed a second time.
    subject = scope.key_tags(key) if key and not key.startswith("id:") else {scope.namespace_tag()}
    if not (is_name_change or has_failed_use or cached_ids(subject)):
        return set()
    tags: set[Tag] = set()
    for item, result in _items_and_results(request, answer):
        if isinstance(problem := result.get("problem"), dict):
            if verb in USES:
                tags |= refused_tags(scope, Problem.of(problem), key, _key_id_in(item), item.get("to_key"))
        elif "primary_version" in result:
            name, key_id = result.get("name"), f"id:{result.get('id')}"
            tags |= scope.key_tags(name, key_id) if is_name_change else _former_ids(scope, name, key_id)
        elif verb in USES:
            tags |= _former_ids(scope, result.get("key"), _key_id_in(item if verb == "decrypt" else result))
    return tags


def _former_ids(scope: Scope, name: str | None, key_id: str | None) -> set[Tag]:
    """The other keys that are cached under a name which now belongs to `key_id`."""
    return cached_ids(scope.key_tags(name)) - scope.key_tags(key_id) if key_id else set()


def _items_and_results(request: Request, answer: Answer) -> Iterator[tuple[dict[str, Any], dict[str, Any]]]:
    """A request that is not a batch has one item, and a request that has failed has its problem for each item."""
    body = _json_object(request.content)
    items = body["batch"] if isinstance(body.get("batch"), list) else [body]
    document: dict[str, Any] = _json_object(answer.content) if answer.is_success() else {"problem": answer.problem()}
    results = document["results"] if isinstance(document.get("results"), list) else [document] * len(items)
    return (pair for pair in zip(items, results, strict=False) if type(pair[0]) is type(pair[1]) is dict)


def _json_object(content: bytes) -> dict[str, Any]:
    with suppress(ValueError):
        if isinstance(document := parse(content), dict):
            return document
    return {}


def _key_id_in(document: dict[str, Any]) -> str | None:
    try:
        return key_id_of(base64.b64decode(document.get("ciphertext", "")[:64]))
    except TypeError, ValueError, KeyError:
        return None
