"""The cluster, the library and the manual, as the tests of the PKCS#11 library use them."""

import json
import os
import re
import secrets
import subprocess
import time
from pathlib import Path

MODULE = os.environ["STRONGROOM_PKCS11_MODULE"]
PROGRAM = os.environ["STRONGROOM_BIN"]
CLUSTER = Path(os.environ["STRONGROOM_CACERT"]).parent
MANUAL = (Path(__file__).parents[2] / "docs/using/pkcs11.md").read_text()


def run(*command, check=True, env=None, **options):
    environment = {**os.environ, "MODULE": MODULE, "PKCS11_MODULE_PATH": MODULE, **(env or {})}
    environment["PATH"] = f"{Path(PROGRAM).parent}:{environment['PATH']}:/usr/sbin"
    options.setdefault("stdin", subprocess.DEVNULL)
    done = subprocess.run(
        [str(word) for word in command],
        env={name: value for name, value in environment.items() if value is not None},
        text=True,
        capture_output=True,
        check=False,
        timeout=240,
        **options,
    )
    assert not check or done.returncode == 0, f"{command}\n{done.stdout}\n{done.stderr}"
    return done


def strongroom(*arguments):
    return json.loads(run(PROGRAM, *arguments, "-o", "json").stdout or "null")


def new_name():
    return f"k{secrets.token_hex(6)}"


def create(algorithm, *options):
    return strongroom("key", "create", new_name(), "--algorithm", algorithm, *options)


def object_id(key, version=1):
    return bytes.fromhex(f"{key['id']}{version:08x}")


def leader():
    return strongroom("status")["nodes"][0]["health"]["leader_name"]


def recipe(heading):
    """Returns the shell commands under a heading of the manual."""
    section = re.search(rf"^#+ {heading}\n(.*?)(?=^#+ |\Z)", MANUAL, re.MULTILINE | re.DOTALL)[1]
    commands = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL))
    assert commands, heading
    return commands


def shell(commands, folder):
    done = run("bash", "-euo", "pipefail", "-c", recipe("Objects") + commands, cwd=folder)
    return done.stdout + done.stderr


def write_config(folder, secret=None, field="token_file", **settings):
    """Writes a configuration file, and returns the variable that names it."""
    settings = {
        "addr": os.environ["STRONGROOM_ADDR"],
        "cacert": os.environ["STRONGROOM_CACERT"],
        "log_file": "pkcs11.log",
        **settings,
    }
    if secret:
        (folder / "secret").touch(mode=0o600)
        (folder / "secret").write_text(secret)
        settings[field] = "secret"
    file = folder / "pkcs11.toml"
    file.write_text("".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items()))
    return {"STRONGROOM_PKCS11_CONFIG": str(file)}


def wait_until(condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)
