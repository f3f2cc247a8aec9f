"""Fixtures for a development cluster, whose `env`, `aws.env` and `vault.env` are in the environment."""

import os
import sys
from pathlib import Path

import pytest

from support import DOCS, Workspace

# No client may use the credentials of whoever runs the tests, or look for a cloud's metadata service.
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)
for name in ["AWS_PROFILE", "AWS_SESSION_TOKEN"]:
    os.environ.pop(name, None)


@pytest.fixture
def workspace(tmp_path, monkeypatch):
    """A folder in which the recipes find this interpreter as `python`, and the programs under test."""
    programs = [sys.executable, *(os.environ[name] for name in ["AWS_CLI_BIN", "RESTIC_BIN"] if name in os.environ)]
    folders = [str(Path(program).parent) for program in programs]
    monkeypatch.setenv("RECIPES_PATH", ":".join([*folders, os.environ["PATH"], "/usr/sbin"]))
    monkeypatch.setenv("PYTHONPATH", str(DOCS.parent / "clients/python/src"))
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return Workspace(tmp_path, (DOCS / "using/databases.md").read_text(), "RECIPES_PATH")
