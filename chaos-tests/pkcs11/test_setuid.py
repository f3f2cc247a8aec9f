"""Needs root, to make a program that runs with another group than its caller."""

import os
import shutil

from support import MODULE, run


def test_a_privileged_program_ignores_the_environment(tmp_path):
    program = shutil.copy(shutil.which("pkcs11-tool"), tmp_path)
    assert "token label        : default" in run(program, "--module", MODULE, "--list-slots").stdout
    os.chown(program, -1, os.getgid() + 1)
    os.chmod(program, 0o2755)  # noqa: S103
    assert "(empty)" in run(program, "--module", MODULE, "--list-slots").stdout
