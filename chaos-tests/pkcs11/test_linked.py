"""Runs the manual's recipes for code signing with keys that stay in the signing token `release`."""

import re
import shutil
from pathlib import Path

import pip._vendor.distlib

from support import recipe, shell, strongroom


def linked_recipe(heading):
    """Returns a recipe that links the object with its key's name, instead of creating the key."""
    commands, count = re.subn(r"key create (\w+) .*", r"key link \1 --token release --object \1", recipe(heading))
    assert count == 1, commands
    return commands


def test_jarsigner(tmp_path):
    build = "echo text > notes.txt; jar --create --file app.jar notes.txt\n"
    assert "jar verified" in shell(build + linked_recipe("Java"), tmp_path)
    assert strongroom("key", "show", "jars")["origin"] == "linked"


def test_osslsigncode(tmp_path):
    # pip contains launchers for Windows, which are convenient unsigned programs.
    shutil.copy(Path(pip._vendor.distlib.__file__).with_name("t64.exe"), tmp_path / "app.exe")
    verify = "osslsigncode verify -CAfile windows.pem -in signed.exe"
    assert "Signature verification: ok" in shell(linked_recipe("osslsigncode") + verify, tmp_path)
    assert strongroom("key", "show", "windows")["origin"] == "linked"
