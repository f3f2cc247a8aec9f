"""Runs each test against every node in KMIP_ADDRESSES, with the files that `kmip.env` names."""

import os

import pytest


@pytest.fixture(params=os.environ["KMIP_ADDRESSES"].split(","))
def address(request):
    return request.param
