"""Prints the CPU time of every call of both clients, as a multiple of the same request with `http.client`.

`STRONGROOM_BIN` must name an optimized build, or the ratios to the server mean nothing. Arguments select the rows
whose names contain them. The baseline writes and parses the same JSON, but does no base64 and checks nothing.
"""

import asyncio
import http.client
import inspect
import json
import operator
import resource
import ssl
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from datetime import timedelta
from functools import partial
from typing import Any
from unittest.mock import patch

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from support import Node, cpu_seconds, print_figure, running_node

from strongroom import AsyncClient, Client, Decrypt, Encrypt, Problem, Verify, VerifyMac
from strongroom._request import Request

SIZES = {"64 B": bytes(64), "64 KiB": bytes(65_536)}
IMPORTS = ["import http.client, json", "from strongroom import Client"]
BATCH_ITEMS = 1000
ROW_SECONDS = 0.1
"""The wall time of one round of a row."""
NOT_TIMED = {"close", "envelope", "envelopes", "in_namespace", "logout"}
"""These and the `with_` methods send nothing, except `logout`, which can succeed only once for a session."""


class Call:
    """A method, such as `keys.read`, and its arguments."""

    def __init__(self, method: str, /, *arguments: Any, note: str = "", **named: Any) -> None:
        self.method, self.title = method, f"{method}, {note}" if note else method
        self._arguments, self._named = arguments, named

    def on(self, client: Client | AsyncClient) -> Callable[[], Any]:
        """The call, ready to be made by this client."""
        return partial(operator.attrgetter(self.method)(client), *self._arguments, **self._named)


def change(method: str, /, *arguments: Any, **named: Any) -> Call:
    """A change that can be repeated, because the cluster replays its first response."""
    return Call(method, *arguments, idempotency_key=uuid.uuid4().hex, **named)


def new_key(client: Client, **options: Any) -> str:
    """The name of a new key."""
    name = uuid.uuid4().hex
    client.keys.create(name, deletion_protection=False, **options)
    return name


def operations(client: Client) -> Iterator[Call]:
    """The cryptographic operations."""
    aes, signer, mac = new_key(client), new_key(client, algorithm="ed25519"), new_key(client, algorithm="hmac-sha256")
    for note, data in SIZES.items():
        ciphertext, signature = client.encrypt(aes, data).ciphertext, client.sign(signer, data).signature
        tag = client.mac(mac, data).mac
        yield from (Call(it, key, data, note=note) for it, key in [("encrypt", aes), ("sign", signer), ("mac", mac)])
        yield from (Call(method, aes, ciphertext, note=note) for method in ["decrypt", "reencrypt"])
        yield Call("decrypt_any", ciphertext, note=note)
        yield Call("verify", signer, data, signature=signature, note=note)
        yield Call("verify_mac", mac, data, mac=tag, note=note)
        yield Call("hash", data, note=note)
        yield Call("random", len(data), note=note)
        count = min(BATCH_ITEMS, 700_000 // len(data))
        batch = partial(Call, note=f"{count} of {note}")
        yield from (batch(f"{it}_batch", aes, [ciphertext] * count) for it in ["decrypt", "reencrypt"])
        yield batch("encrypt_batch", aes, [data] * count)
        yield batch("decrypt_any_batch", [ciphertext] * count)
        yield batch("sign_batch", signer, [data] * count)
        yield batch("mac_batch", mac, [data] * count)
        yield batch("verify_batch", signer, [Verify(signature, data)] * count)
        yield batch("verify_mac_batch", mac, [VerifyMac(tag, data)] * count)
    public = X25519PrivateKey.generate().public_key().public_bytes_raw()
    kem, wrapper = new_key(client, algorithm="ml-kem-768"), new_key(client, algorithm="aes-256-kwp")
    sealable: list[tuple[Any, ...]] = [
        ("data_key", aes),
        ("data_key_pair", aes, "ed25519"),
        ("agree", new_key(client, algorithm="x25519"), public),
        ("encapsulate", kem),
        ("decapsulate", kem, client.encapsulate(kem).ciphertext),
        ("derive", new_key(client, algorithm="hmac-sha256", purpose="derive"), b"context"),
        ("unwrap", wrapper, client.wrap(wrapper, bytes(32)).wrapped),
        ("keys.export", new_key(client, export="plaintext")),
    ]
    for method, *arguments in sealable:
        yield Call(method, *arguments)
        yield Call(f"{method}_sealed", *arguments, recipient=public)
    yield Call("decrypt_sealed", aes, client.encrypt(aes, b"").ciphertext, recipient=public)
    yield Call("random_sealed", 64, recipient=public)
    yield Call("wrap", wrapper, bytes(32))
    yield Call("wrap_key", wrapper, new_key(client, export="plaintext"))
    yield Call("sign_jwt", signer, {"sub": "shop"})
    yield Call("csr", signer, "CN=shop")
    yield Call("self_signed_certificate", signer, "CN=shop", ttl=timedelta(days=1))


def administration(client: Client) -> Iterator[Call]:
    """The reads and changes. Those that need a signing token or another state measure their refusal."""
    key, imported = new_key(client, algorithm="ed25519", export="plaintext"), new_key(client, origin="external")
    yield change("keys.create", uuid.uuid4().hex)
    yield change("keys.update", key, description="new")
    yield change(
        "keys.store_certificate", key, client.self_signed_certificate(key, "CN=a", ttl=timedelta(days=1)).certificate
    )
    yield from (Call(f"keys.{it}", key) for it in ["read", "versions", "public_key", "certificates", "backup"])
    yield change("keys.restore", client.keys.backup(key))
    yield change("keys.rotate", key)
    yield change("keys.set_primary", key, 2)
    for verb in ["activate", "suspend", "disable", "enable", "deactivate"]:
        yield change(f"keys.{verb}_version", key, 1)
        yield change(f"keys.{verb}", key)
    yield change("keys.compromise_version", key, 1, "test")
    yield change("keys.compromise", key, "test")
    yield from (change(f"keys.{verb}_version_destruction", key, 1) for verb in ["schedule", "cancel"])
    yield change("keys.accept_exposure", key, reason="test")
    for method in ["schedule_destruction", "release_name", "cancel_destruction", "restore_name"]:
        yield change(f"keys.{method}", new_key(client))
    yield from (change(f"keys.{method}", key, token="none") for method in ["link", "link_version"])
    yield change("keys.import_parameters", imported)
    yield change("keys.import_sealed", imported, "0" * 32, bytes(80))
    yield Call("keys.import_material", imported, bytes(range(32)))
    yield change("tokens.create", "benchmark")
    yield change("tokens.revoke", client.tokens.create("revoked").id)
    yield Call("login", "token", secret=client.tokens.create("login").token)
    yield Call("call", "GET", "/v1/cluster/settings")
    yield Call("api.show_key", key)
    yield from map(Call, ["keys.list", "keys.backup_recipient", "tokens.list", "jwks", "whoami", "cluster", "health"])


def make(call: Callable[[], Any]) -> None:
    """Make a call of `Client`, and read all pages of a list."""
    with suppress(Problem):
        if isinstance(result := call(), Iterator):
            list(result)


async def make_async(call: Callable[[], Any], count: int) -> None:
    """Make a call of `AsyncClient` several times."""
    for _ in range(count):
        with suppress(Problem):
            result = call()
            _ = [item async for item in result] if inspect.isasyncgen(result) else await result


def baseline(node: Node, connection: http.client.HTTPSConnection, requests: list[Request]) -> Callable[[], int]:
    """A function that sends these requests with `http.client`, and returns the last status."""
    bodies = [json.loads(request.content or "null") for request in requests]

    to_json = json.JSONEncoder(separators=(",", ":")).encode

    def send() -> int:
        for request, body in zip(requests, bodies, strict=True):
            headers = {**request.headers, "Authorization": f"Bearer {node.token}"}
            connection.request(request.method, request.path, request.content and to_json(body).encode(), headers)
            response = connection.getresponse()
            json.loads(response.read() or b"null")
        return response.status

    return send


def print_calls(node: Node, client: Client, is_selected: Callable[[str], bool]) -> None:
    """Print one row for each call, and fail if a method has none."""
    connection = http.client.HTTPSConnection(node.address, context=ssl.create_default_context(cafile=node.ca))
    async_client, covered = node.async_client(), set(NOT_TIMED)
    with asyncio.Runner() as runner, closing(connection):
        for call in (call for calls in (operations, administration) for call in calls(client)):
            covered.add(call.method)
            if not is_selected(call.title):
                continue
            started_at = time.monotonic()
            with patch.object(client, "_request_bytes", wraps=client._request_bytes) as recorded:
                make(call.on(client))
            count = max(3, min(int(ROW_SECONDS / (time.monotonic() - started_at)), 100))
            plain = baseline(node, connection, [sent.args[1] for sent in recorded.call_args_list])
            variants = [
                partial(repeat, plain, count),
                partial(repeat, partial(make, call.on(client)), count),
                partial(run, runner, call.on(async_client), count),
            ]
            base, blocking, nonblocking = (seconds / count for seconds in cpu_seconds(variants, rounds=3))
            ratios = f"Client {blocking / base:4.2f}, AsyncClient {nonblocking / base:4.2f}"
            print_figure(call.title, f"{ratios} times http.client's {base * 1e6:5.0f} µs (status {plain()})")
        runner.run(async_client.aclose())
    parts = {"": client, "keys.": client.keys, "tokens.": client.tokens}
    methods = {
        prefix + name for prefix, part in parts.items() for name, _ in inspect.getmembers(part, inspect.ismethod)
    }
    if missing := [name for name in methods - covered if not name.rpartition(".")[2].startswith(("_", "with_"))]:
        raise SystemExit(f"these methods have no row: {', '.join(sorted(missing))}")


def repeat(function: Callable[[], object], count: int) -> None:
    """Call a function several times."""
    for _ in range(count):
        function()


def run(runner: asyncio.Runner, call: Callable[[], Any], count: int) -> None:
    """Run `make_async` to its end."""
    runner.run(make_async(call, count))


def print_batch_items(node: Node, client: Client) -> None:
    """Compare the client's time for an item, which includes making the item, with the server's."""
    key, data, count = new_key(client), SIZES["64 B"], 50 * BATCH_ITEMS
    (sealed,) = client.encrypt_batch(key, [Encrypt(data, b"row")])
    assert not isinstance(sealed, Problem)
    batches: dict[str, Callable[[], object]] = {
        "encrypt_batch": lambda: client.encrypt_batch(key, (Encrypt(data, b"row") for _ in range(count))),
        "decrypt_batch": lambda: client.decrypt_batch(key, (Decrypt(sealed.ciphertext, b"row") for _ in range(count))),
        "decrypt_any_batch": lambda: client.decrypt_any_batch(Decrypt(sealed.ciphertext, b"row") for _ in range(count)),
    }
    for name, batch in batches.items():
        server_before = node.cpu_seconds()
        (seconds,) = cpu_seconds([partial(repeat, batch, 2)], rounds=1)
        server = node.cpu_seconds() - server_before
        ratio = f"Client {seconds / server:4.2f} times the server's {server / count / 2 * 1e6:.1f} µs"
        print_figure(f"{name}, each item of 64 B", ratio)


def print_start(node: Node) -> None:
    """Compare the import, and a new client with and without its first call, with those of `http.client`."""

    def import_seconds(program: str) -> float:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run([sys.executable, "-c", program], check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def plain(requests: list[Request]) -> None:
        context = ssl.create_default_context(cafile=node.ca)
        with closing(http.client.HTTPSConnection(node.address, context=context)) as connection:
            if requests:
                baseline(node, connection, requests)()

    def first_call() -> None:
        with node.client() as client:
            client.whoami()

    rows = {
        "start of Python and import": [min(map(import_seconds, [it] * 5)) for it in IMPORTS],
        "new client": cpu_seconds([partial(plain, []), node.client], calls=20),
        "new client and first call": cpu_seconds([partial(plain, [Request.read("/v1/auth/self")]), first_call]),
    }
    for name, (base, seconds) in rows.items():
        print_figure(name, f"Client {seconds / base:4.2f} times http.client's {base * 1e6:.0f} µs")


def main() -> None:
    """Print the selected rows."""

    def is_selected(name: str) -> bool:
        return not sys.argv[1:] or any(word in name for word in sys.argv[1:])

    with running_node() as node, node.client() as client:
        client.api.put_policy("benchmark", {"text": 'permit(principal, action in Action::"export_keys", resource);'})
        print_calls(node, client, is_selected)
        if is_selected("batch item"):
            print_batch_items(node, client)
        if is_selected("start"):
            print_start(node)


if __name__ == "__main__":
    main()
