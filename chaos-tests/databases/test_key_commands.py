"""Runs the manual's recipes for programs that get their key from `strongroom decrypt`."""

import re

from support import strongroom


def definitions(workspace, pattern):
    """Returns the manual's lines that define variables or functions, for use in a later shell."""
    return "".join(re.findall(rf"(?m)^{pattern}.*\n", workspace.manual))


def test_restic(workspace):
    assert workspace.follow("restic").endswith("invoice 17\n")
    variables = definitions(workspace, "export RESTIC_")
    dump = "restic dump latest invoice.txt"

    strongroom("key", "rotate", "backups")
    assert workspace.run(variables + dump).endswith("invoice 17\n")
    workspace.run(re.search(r"`(strongroom reencrypt .*restic.*?)`", workspace.manual)[1])
    strongroom("key", "disable", "backups", "--version", 1)
    assert workspace.run(variables + dump).endswith("invoice 17\n")

    strongroom("key", "disable", "backups")
    assert "is disabled" in workspace.run(f"{variables}if {dump}; then exit 1; fi")


def test_luks(workspace):
    workspace.follow("LUKS")
    function = definitions(workspace, r"disk_key\(\)")
    unlock = "cryptsetup open --test-passphrase --key-file - disk.img"
    assert "No key available" in workspace.run(f"if echo guess | {unlock}; then exit 1; fi")

    strongroom("key", "rotate", "disks")
    workspace.run(f"{function}disk_key | {unlock}")

    strongroom("key", "disable", "disks")
    # The status must be cryptsetup's own.
    assert "is disabled" in workspace.run(f"{function}if (disk_key || true) | {unlock}; then exit 1; fi")
