"""Builds clients/examples with the commands of its README, and tests their envelopes and retries."""

import base64
import json
import os
import re
import select
import shutil
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from strongroom import Client
from support import CA, PROGRAM, ROOT, URL, run, show
from vector_server import KEY, VECTORS, vector_server

EXAMPLES = ROOT / "clients/examples"
PREPARE, *RECIPES = re.findall(r"```sh\n(.*?)```", (EXAMPLES / "README.md").read_text(), re.DOTALL)
SESSION_SECONDS = 4
CUSTOMERS = ["customer-1", "customer-2"]

type Row = dict[str, str]


def shell(script: str, folder: Path) -> str:
    """Returns the last line that the script prints."""
    environment = os.environ | {"PATH": f"{PROGRAM.parent}:{os.environ['PATH']}", "GOTOOLCHAIN": "local"}
    done = subprocess.run(["sh", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()[-1]


class Example:
    """A built example, and the command that runs it."""

    def __init__(self, folder: Path, command: str) -> None:
        self.folder = folder
        self.command = command

    def start(self, argument: str, **variables: str) -> subprocess.Popen[str]:
        command = ["sh", "-c", f'NODE_EXTRA_CA_CERTS="$STRONGROOM_CACERT" exec {self.command} {argument}']
        environment = os.environ | variables
        pipe = subprocess.PIPE
        return subprocess.Popen(command, cwd=self.folder, env=environment, stdin=pipe, stdout=pipe, encoding="utf-8")

    def run(self, argument: str, page: list[Row], **variables: str) -> list[Row]:
        with self.start(argument, **variables) as process:
            results = send(process, page)
        assert process.returncode == 0
        return results


def send(process: subprocess.Popen[str], page: list[Row]) -> list[Row]:
    assert process.stdin
    assert process.stdout
    print(json.dumps(page), file=process.stdin, flush=True)
    assert select.select([process.stdout], [], [], 90)[0], page
    return json.loads(process.stdout.readline())


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def plain_row(plaintext: str, key: str = CUSTOMERS[0], aad: str = "cards", local_aad: str = "row 1") -> Row:
    return {"key": key, "aad": aad, "local_aad": local_aad, "plaintext": plaintext}


def encrypt_in_python(rows: list[Row]) -> list[Row]:
    def encrypt(row: Row) -> Row:
        bindings = {name: row[name].encode() for name in ["aad", "local_aad"]}
        envelope = client.envelope(row["key"]).encrypt(row["plaintext"].encode(), **bindings)
        return {name: row[name] for name in ["key", *bindings]} | {"envelope": encode(envelope)}

    with Client() as client:
        return [encrypt(row) for row in rows]


def decrypt_in_python(row: Row) -> str:
    bindings = {name: row[name].encode() for name in ["aad", "local_aad"]}
    with Client() as client:
        return client.envelope(row["key"]).decrypt(base64.b64decode(row["envelope"]), **bindings).decode()


def check_encryption(process: subprocess.Popen[str], text: str) -> None:
    (row,) = send(process, [plain_row(text)])
    assert decrypt_in_python(row) == text


def decryption_records() -> int:
    return len(show("audit search --action decrypt --limit 1000")["entries"])


def new_secret(machine: str, options: str = "") -> str:
    run(f"machine create {machine} {options}")
    run(f"binding create machine:{machine} --role user")
    return run(f"machine secret create {machine} -o name")


def sessions() -> set[str]:
    return set(run("token list --sessions -o name").split())


@pytest.fixture(scope="module")
def workspace(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    folder = tmp_path_factory.mktemp("clients") / "examples"
    shutil.copytree(EXAMPLES, folder, ignore=shutil.ignore_patterns("generated", "built", "node_modules"))
    os.environ["MACHINE_SECRET"] = shell(PREPARE + 'printf "\\n$MACHINE_SECRET"', folder)
    yield folder
    shutil.rmtree(folder)


@pytest.fixture(scope="module", params=["go", "java", "typescript"])
def example(request: pytest.FixtureRequest, workspace: Path) -> Example:
    (recipe,) = (recipe for recipe in RECIPES if recipe.startswith(f"cd {request.param}\n"))
    assert json.loads(shell(recipe, workspace)) == json.loads((EXAMPLES / "page.json").read_text())
    return Example(workspace / request.param, recipe.rpartition("| ")[2].removesuffix(" decrypt\n"))


def test_the_vectors(example: Example, tmp_path: Path) -> None:
    login = json.dumps({"method": "machine", "secret": os.environ["MACHINE_SECRET"]}).encode()
    request = urllib.request.Request(f"{URL}/v1/auth/login", login, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=CA)) as response:
        session = json.load(response)
    vectors = VECTORS["envelopes"]
    page = [
        {
            "key": KEY,
            "local_aad": bytes.fromhex(vector["local_aad"]).decode(),
            "envelope": encode(bytes.fromhex(vector["envelope"])),
        }
        for vector in vectors
    ]
    with vector_server(tmp_path, session) as variables:
        results = example.run("decrypt", page, **variables)
    for vector, row in zip(vectors, results, strict=True):
        plaintext = None if "error" in row else row["plaintext"].encode().hex()
        assert plaintext == vector["plaintext"], vector["name"]


def test_python_and_the_example_read_each_others_envelopes(example: Example) -> None:
    rows = [
        plain_row("4111"),
        plain_row("", aad="", local_aad=""),
        plain_row("Zoë\u2028🔑", key=CUSTOMERS[1], aad="Köln", local_aad="行 2"),
        plain_row("long " * 100_000),
    ]
    from_python = encrypt_in_python(rows)
    from_example = example.run("encrypt", rows)
    run(f"key rotate {CUSTOMERS[0]}")
    assert example.run("decrypt", from_python) == rows
    assert not any("plaintext" in row for row in from_example)
    assert [decrypt_in_python(row) for row in from_example] == [row["plaintext"] for row in rows]


def test_a_page_of_mixed_customers_takes_one_request(example: Example) -> None:
    rows = [plain_row(f"card {number}", CUSTOMERS[number % 2], local_aad=f"row {number}") for number in range(10)]
    page = encrypt_in_python(rows)
    earlier = decryption_records()
    assert example.run("decrypt", page * 100) == rows * 100
    assert decryption_records() == earlier + 1


def test_a_bad_row_is_rejected_and_the_others_are_read(example: Example) -> None:
    closed = f"closed-{example.folder.name}"
    run(f"key create {closed}")
    good, disabled = encrypt_in_python([plain_row("4111"), plain_row("5500", closed)])
    run(f"key disable {closed}")
    envelope = base64.b64decode(good["envelope"])
    cases = [
        (good | {"key": CUSTOMERS[1]}, "another key"),
        (good | {"aad": "notes"}, "cryptographic_failure"),
        (good | {"aad": ""}, "cryptographic_failure"),
        (good | {"local_aad": "row 2"}, "local_aad"),
        (good | {"local_aad": ""}, "local_aad"),
        (disabled, "wrong_state"),
        *((good | {"envelope": encode(envelope[:size])}, "damaged") for size in range(len(envelope))),
    ]
    with example.start("decrypt") as process:
        results = send(process, [row for bad, _ in cases for row in (bad, good)])
        assert results[1::2] == [plain_row("4111")] * len(cases)
        for (bad, reason), result in zip(cases, results[::2], strict=True):
            assert "plaintext" not in result, bad
            assert reason in result["error"], bad
        # The cluster rejects an empty batch.
        assert send(process, []) == []
        assert "damaged" in send(process, [good | {"envelope": ""}])[0]["error"]


def test_an_expired_session_is_renewed(example: Example) -> None:
    secret = new_secret(example.folder.name, f"--session-ttl {SESSION_SECONDS}s")
    with example.start("encrypt", MACHINE_SECRET=secret) as process:
        check_encryption(process, "first session")
        time.sleep(SESSION_SECONDS + 1)
        check_encryption(process, "second session")


def test_a_session_is_kept_until_it_is_revoked(example: Example) -> None:
    earlier = sessions()
    with example.start("encrypt") as process:
        check_encryption(process, "first session")
        (session,) = sessions() - earlier
        run(f"token revoke {session}")
        check_encryption(process, "second session")


def test_a_wrong_secret_is_not_retried(example: Example) -> None:
    with example.start("encrypt", MACHINE_SECRET=f"srm.{'0' * 32}.c2VjcmV0") as process:
        assert process.communicate(json.dumps([plain_row("4111")]) + "\n", timeout=25)[0] == ""
        assert process.returncode == 1


def test_the_loss_of_any_node_is_not_noticed(example: Example) -> None:
    with example.start("encrypt") as process:
        check_encryption(process, "all nodes")
        for node in ["n1", "n2", "n3"]:
            run(f"dev kill {node} --data-dir {CA.parent}")
            try:
                check_encryption(process, f"without {node}")
            finally:
                run(f"dev restart {node} --data-dir {CA.parent}")
