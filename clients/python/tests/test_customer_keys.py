"""The guide, its example, the pytest plugin, the command line and other runtimes. Needs `strongroom`."""

import importlib
import json
import os
import re
import shutil
import subprocess
import sys
import uuid
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import create_engine, select, update

from strongroom import CacheLimits, Client, EnvelopeItem, problems
from strongroom._envelope_format import key_id_of, wrapped_key
from strongroom.testing import _strongroom_cluster, strongroom_client, strongroom_environment

from .conftest import Connect
from .key_service import wait_until

__all__ = ["_strongroom_cluster", "strongroom_client", "strongroom_environment"]

example = importlib.import_module("examples.customers")

PACKAGE = Path(__file__).parents[1]
GUIDE = (PACKAGE.parents[1] / "docs/using/customer-keys.md").read_text()
BLOCKS = re.findall(r"^```(sh|python)\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)
PROGRAM = os.environ.get("STRONGROOM_BIN") or shutil.which("strongroom") or ""

pytestmark = pytest.mark.skipif(not PROGRAM, reason="neither STRONGROOM_BIN nor the PATH has `strongroom`")


@pytest.fixture
def workspace(strongroom_environment: dict[str, str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The working directory and the variables of a user of the test's namespace."""
    for name, value in {**strongroom_environment, "PYTHONPATH": str(PACKAGE / "src")}.items():
        monkeypatch.setenv(name, value)
    (tmp_path / "strongroom").symlink_to(Path(PROGRAM).absolute())
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def shop(strongroom_client: Client, tmp_path: Path) -> Iterator[Any]:
    engine = create_engine(f"sqlite:///{tmp_path}/shop.db")
    example.Base.metadata.create_all(engine)
    yield example.Shop(strongroom_client, engine)
    engine.dispose()


def shell(script: str) -> None:
    subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], check=True)


def count_requests(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    paths, send = [], Client._send

    def counted(client: Client, request: Any) -> Any:
        paths.append(request.path)
        return send(client, request)

    monkeypatch.setattr(Client, "_send", counted)
    return paths


def test_the_guide_works(strongroom_client: Client, workspace: Path) -> None:
    names: dict[str, Any] = {}
    for language, code in BLOCKS:
        if "key erasure" in code:
            wait_until(lambda: strongroom_client.keys.read("cust-17").state == "destroyed")
        if language == "sh":
            shell(code)
        else:
            exec(code, names)
    with names["client"] as service:
        with pytest.raises(problems.Forbidden):
            service.keys.create("other", labels={"kind": "customer"})
        with pytest.raises(problems.Forbidden):
            service.keys.schedule_destruction("cust-18")
    assert len(names["stored"]) == len("4111 1111") + 124
    access = (workspace / "access.json").read_text()
    assert "ticket-4711" in access
    assert strongroom_client.keys.read("cust-18").id not in access
    assert json.loads((workspace / "certificate/erasure.json").read_text())["report"]["nodes_clean"]


def test_the_example_binds_cards_to_rows_and_erases_one_customer(shop: Any, workspace: Path) -> None:
    first, second = uuid.uuid4(), uuid.uuid4()
    for customer in (first, second, second):
        shop.sign_up(customer)
    shop.add_orders([(first, "1"), (first, "2"), (second, "3")])
    one, two, _ = shop.page()
    with shop.engine.begin() as connection:
        backup = {row.id: row for row in connection.execute(select(example.Order))}
        connection.execute(
            update(example.Order).where(example.Order.id == two).values(card_envelope=backup[one].card_envelope)
        )
    assert list(map(type, shop.page().values())) == [str, problems.CryptographicFailure, str]
    Path("card").write_bytes(backup[one].card_envelope)
    shell(f'test "$(strongroom decrypt --aad orders.card --local-aad {one} < card)" = 1')
    shop.erase(first, shop.client)
    shop.erase(first, shop.client)
    with pytest.raises(problems.WrongState):
        shop.sign_up(first)
    assert list(shop.page().values()) == ["3"]
    with pytest.raises(problems.WrongState):
        shop.envelopes.decrypt(
            example.key_name(first), backup[one].card_envelope, aad=b"orders.card", local_aad=str(one).encode()
        )


def test_the_example_rewraps_without_losing_a_concurrent_change(shop: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    customer = uuid.uuid4()
    shop.sign_up(customer)
    shop.add_orders([(customer, "old")] * 5)
    first = next(iter(shop.page()))
    shop.client.keys.rotate(example.key_name(customer))
    shop.envelopes.clear_cache()
    rewrap_many = shop.envelopes.rewrap_many

    def rewrap_during_a_change(items: Any) -> Any:
        monkeypatch.undo()
        shop.change_card(first, "new")
        return rewrap_many(items)

    monkeypatch.setattr(shop.envelopes, "rewrap_many", rewrap_during_a_change)
    assert shop.rewrap_orders(size=2) == {}
    shop.client.keys.disable_version(example.key_name(customer), 1)
    shop.envelopes.clear_cache()
    assert list(shop.page().values()) == ["new", "old", "old", "old", "old"]


@pytest.mark.parametrize("informed_by", ["own change", "encrypt", "data key", "read", "page"])
def test_a_reused_name_does_not_encrypt_under_the_old_key(
    strongroom_client: Client, workspace: Path, connect: Connect, informed_by: str
) -> None:
    client = connect()
    envelopes = client.envelopes(cache=CacheLimits(max_age=timedelta(hours=1)))
    officer = client if informed_by == "own change" else strongroom_client
    officer.keys.create("a")
    old = wrapped_key(envelopes.encrypt("a", b""))
    officer.keys.schedule_destruction("a")
    assert wrapped_key(envelopes.encrypt("a", b"")) == old
    officer.keys.release_name("a")
    new = officer.keys.create("a")
    calls: dict[str, Callable[[], object]] = {
        "own change": lambda: None,
        "encrypt": lambda: client.encrypt("a", b""),
        "data key": lambda: envelopes.encrypt("a", b"", aad=b"other"),
        "read": lambda: client.keys.read("a"),
        "page": lambda: client.decrypt_any_batch([officer.encrypt("a", b"").ciphertext]),
    }
    calls[informed_by]()
    assert key_id_of(wrapped_key(envelopes.encrypt("a", b""))) == f"id:{new.id}"


def test_a_thousand_customers_take_one_request(strongroom_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = [strongroom_client.keys.create(f"cust-{number}").name for number in range(1000)]
    stored: list[Any] = strongroom_client.envelopes().encrypt_many(EnvelopeItem(key, key.encode()) for key in keys)
    envelopes = strongroom_client.envelopes(cache=CacheLimits(max_age=timedelta(hours=1)))
    paths = count_requests(monkeypatch)
    for _ in ("cold", "warm"):
        assert envelopes.decrypt_many(map(EnvelopeItem, keys, stored, strict=True)) == [key.encode() for key in keys]
    assert paths == ["/v1/decrypt"]


@pytest.mark.parametrize("size", [0, 65536, 200_000])
def test_files_are_exchanged_with_the_command_line(strongroom_client: Client, workspace: Path, size: int) -> None:
    strongroom_client.keys.create("files")
    envelopes, plaintext = strongroom_client.envelopes(), os.urandom(size)
    Path("plain").write_bytes(plaintext)
    with envelopes.writer("files", Path("python.sealed").open("wb"), aad=b"a") as writer:
        writer.write(plaintext)
    shell("strongroom encrypt --key files --aad a < plain > cli.sealed")
    for file_format in (1, 2):
        for name in ("python.sealed", "cli.sealed"):
            assert Path(name).read_bytes()[8] == file_format
            shell(f"strongroom decrypt --aad a < {name} | cmp - plain")
            with envelopes.reader("files", Path(name).open("rb"), aad=b"a") as reader:
                reader.seek(size // 2)
                assert reader.read() == plaintext[size // 2 :]
            with pytest.raises(problems.CryptographicFailure), envelopes.reader("files", Path(name).open("rb")):
                pass
        shell("strongroom key rotate files; strongroom reencrypt --aad a python.sealed cli.sealed")


RUNTIME = """
import ctypes, os, sys, time
from datetime import timedelta
from strongroom import AsyncClient, CacheLimits, Client, EnvelopeItem
from strongroom._envelope_format import wrapped_key

limits = CacheLimits(max_age=timedelta(hours=1), max_uses=1_000_000)
envelopes = Client().envelopes(cache=limits)
page = [EnvelopeItem("a", b"", b"%d" % number) for number in range(20)]

def make_due(envelopes):
    for key in envelopes._keys.cache._ready.values():
        key.renew_at = 0
"""
RUNTIMES = {
    "gevent, patched after the client was made": """
from gevent import monkey
monkey.patch_all()
import gevent
calls = [gevent.spawn(envelopes.encrypt, "a", b"") for _ in range(200)]
[old] = {wrapped_key(call.get()) for call in calls}
assert all(type(result) is bytes for result in envelopes.encrypt_many(page))
make_due(envelopes)
assert wrapped_key(envelopes.encrypt("a", b"")) == old
assert any(wrapped_key(envelopes.encrypt("a", b"")) != old for _ in range(900_000))
send = Client._send

sent = []
def slow_send(*arguments):
    sent.append(gevent.sleep(0.05))
    return send(*arguments)
Client._send = slow_send
with gevent.Timeout(0.01, False):
    envelopes.encrypt("a", b"", aad=b"cold")
while not sent:
    gevent.sleep(0.01)
envelopes.encrypt("a", b"", aad=b"cold")
assert len(sent) == 1
""",
    "a fork that runs no hooks": """
old = wrapped_key(envelopes.encrypt("a", b""))
if (child := ctypes.PyDLL(None).fork()) == 0:
    os._exit(wrapped_key(envelopes.encrypt("a", b"")) == old)
assert os.waitpid(child, 0)[1] == 0
""",
    "an exit during a renewal that hangs": """
import anyio
envelopes.encrypt("a", b"")
make_due(envelopes)
Client._send = lambda *_: time.sleep(3600)
envelopes.encrypt("a", b"")

async def main():
    async with AsyncClient() as client:
        envelopes = client.envelopes(cache=limits)
        await envelopes.encrypt_many(page)
        make_due(envelopes)
        AsyncClient._send = lambda *_: anyio.sleep(3600)
        await envelopes.encrypt_many(page)
        await anyio.sleep(0.01)

anyio.run(main)
""",
}


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_the_cache_works_under(strongroom_client: Client, workspace: Path, runtime: str) -> None:
    strongroom_client.keys.create("a")
    subprocess.run([sys.executable, "-c", RUNTIME + RUNTIMES[runtime]], check=True, timeout=120)


def run_pytest(folder: Path, source: str, *options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """An application's test run, whose clusters have their files in `folder / "tmp"`."""
    (folder / "test_application.py").write_text(source)
    (folder / "tmp").mkdir(exist_ok=True)
    defaults = {"PYTHONPATH": str(PACKAGE / "src"), "TMPDIR": str(folder / "tmp"), "STRONGROOM_BIN": PROGRAM}
    command = [sys.executable, "-m", "pytest", "-p", "strongroom.testing", "-W", "error", *options]
    environment = {**os.environ, **defaults, **variables}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


def has_leftovers(folder: Path) -> bool:
    """Whether a cluster of `run_pytest` still has files or processes."""
    search = subprocess.run(["pgrep", "-f", f"{folder}/tmp/strongroom-"], stdout=subprocess.DEVNULL, check=False)
    return search.returncode == 0 or any(folder.glob("tmp/strongroom-*"))


@pytest.mark.parametrize("options", [[], ["-n", "2"]], ids=["alone", "xdist"])
def test_the_fixture_isolates_tests_and_ignores_the_environment(tmp_path: Path, options: list[str]) -> None:
    [source] = [code for _, code in BLOCKS if "def test_" in code]
    source += "\n\ntest_again = test_an_erased_customer_is_unreadable\n"
    names = ["ADDR", "TOKEN", "CACERT", "NAMESPACE", "CLIENT_CERT", "CLIENT_KEY", "OUTPUT"]
    run = run_pytest(tmp_path, source, *options, **{f"STRONGROOM_{name}": "not usable" for name in names})
    assert "2 passed" in run.stdout, run.stdout
    assert not has_leftovers(tmp_path)


def test_the_fixture_leaves_nothing_when_pytest_is_killed(tmp_path: Path) -> None:
    run = run_pytest(tmp_path, "import os\ndef test_killed(strongroom_client): os.kill(os.getpid(), 9)")
    assert run.returncode == -9
    wait_until(lambda: not has_leftovers(tmp_path))


@pytest.mark.parametrize(("program", "message"), [("./missing", "set STRONGROOM_BIN to"), ("false", "dev` failed")])
def test_the_fixture_needs_a_binary_only_when_it_is_used(tmp_path: Path, program: str, message: str) -> None:
    source = """
import sys
def test_unused(): assert "strongroom._sync.client" not in sys.modules
def test_used(strongroom_client): pass
"""
    run = run_pytest(tmp_path, source, STRONGROOM_BIN=program)
    assert "1 passed, 1 error" in run.stdout, run.stdout
    assert message in run.stdout
    assert not has_leftovers(tmp_path)
