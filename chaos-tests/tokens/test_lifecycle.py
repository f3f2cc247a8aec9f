"""Takes nodes on real tokens through their whole life."""

import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from urllib.request import urlopen

import pytest

from devices import nss, softhsm, tpm, wait_for
from nodes import DeviceFactory, Node

RSA_DECRYPT = "00 00 01 59"


def join(node: Node, first: Node) -> None:
    operator = ["--operator-key", first.folder / "operator.pem"]
    options = ["--auto-approve", "--name-pattern", node.name]
    token = first.run("cluster", "join-token", *options, *operator)
    assert node.start(), node.log.read_text()
    node.run("join", "--join-token-file=-", "--peer", first.peers, data=token)
    node.credentials = first.credentials


def lead(node: Node) -> None:
    wait_for(lambda: node.attempt("cluster", "transfer-leader", "--to", node.name).returncode == 0, 60)


def count_keks(node: Node) -> int:
    return sum(label.startswith("strongroom/kek/") for label in node.device.labels())


def is_healthy(node: Node) -> bool:
    with urlopen(f"http://{node.admin}/metrics") as metrics:
        return b"\nstrongroom_hsm_healthy 1" in metrics.read()


@pytest.mark.parametrize("factory", [tpm, nss])
def test_life(tmp_path: Path, stack: ExitStack, factory: DeviceFactory) -> None:
    first = Node(tmp_path / "first", stack, softhsm)
    embedded = Node(tmp_path / "embedded", stack, None)
    node = Node(tmp_path / "real", stack, factory)
    first.create_cluster()
    old = first.encrypt()
    join(embedded, first)
    join(node, first)

    lead(node)
    node.wait_until_it_decrypts(old)
    node.run("key", "rotate", "orders")
    new = node.encrypt()
    node.run("cluster", "rotate-kek", "--wait")
    wait_for(lambda: count_keks(node) == 1)
    node.kill()
    assert node.start(), node.log.read_text()
    for leader in (first, embedded, node):
        lead(leader)
        leader.wait_until_it_decrypts(new)

    recipient = node.run("backup", "keygen", "--out", tmp_path / "backup.key").strip()
    node.run("backup", "--recipient", recipient, "--out", tmp_path / "backup")
    for member in (first, embedded, node):
        member.kill()
    restore = ["restore", "--from", tmp_path / "backup", "--identity", tmp_path / "backup.key"]
    restore += ["--operator-key", first.folder / "operator.pem"]
    kit = ["--kit-share", *sorted(first.folder.glob("kit/*-of-5"))[:3]]
    (node.folder / "data").rename(node.folder / "lost")
    for successor, shares in ((node, []), (Node(tmp_path / "new", stack, factory), kit)):
        successor.log_in(successor.run(*restore, *shares))
        assert successor.start(), successor.log.read_text()
        successor.wait_until_it_decrypts(old)
        successor.wait_until_it_decrypts(new)
        successor.kill()


@pytest.mark.parametrize("factory", [tpm, nss, softhsm, None])
def test_probe_in_use(tmp_path: Path, stack: ExitStack, factory: DeviceFactory | None) -> None:
    node = Node(tmp_path / "busy", stack, factory)
    node.create_cluster()
    sealed = node.encrypt()
    with ThreadPoolExecutor() as threads:
        probes = [threads.submit(node.run, "hsm", "probe") for _ in range(2)]
        while not all(probe.done() for probe in probes):
            node.run("cluster", "rotate-kek", "--wait")
        for probe in probes:
            assert "logged in again" in probe.result()
    for warning in ("other nodes also use", "the slot is unhealthy"):
        assert warning not in node.log.read_text()
    node.kill()
    assert node.start(), node.log.read_text()
    node.wait_until_it_decrypts(sealed)


def test_start_while_the_tpm_database_is_locked(tmp_path: Path, stack: ExitStack) -> None:
    node = Node(tmp_path / "locked", stack, tpm)
    node.create_cluster()
    sealed = node.encrypt()
    node.kill()
    with ThreadPoolExecutor() as threads:
        with closing(sqlite3.connect(node.device.folder / "tpm2_pkcs11.sqlite3")) as database:
            database.execute("BEGIN EXCLUSIVE")
            started = threads.submit(node.start)
            wait_for(lambda: "database is locked" in node.log.read_text())
        assert started.result(), node.log.read_text()
    node.wait_until_it_decrypts(sealed)


def test_idle_tpm(tmp_path: Path, stack: ExitStack) -> None:
    tpm_processes = stack.enter_context(ExitStack())
    node = Node(tmp_path / "idle", stack, lambda folder, _: tpm(folder, tpm_processes))
    node.create_cluster()
    # The node first signs an audit checkpoint for the new key.
    time.sleep(15)
    with (node.device.folder / "commands.log").open() as commands:
        assert RSA_DECRYPT in commands.read()
        time.sleep(30)
        idle = commands.read()
    assert RSA_DECRYPT not in idle
    assert idle.count("SWTPM_IO_Read") <= 32
    assert is_healthy(node)
    tpm_processes.close()
    wait_for(lambda: not is_healthy(node), 45)
