"""Runs each test against every node in KMIP_ADDRESSES, with the files that `kmip.env` names."""

import os

import pytest

from messages import Connection, tls_context


@pytest.fixture(params=os.environ["KMIP_ADDRESSES"].split(","))
def address(request):
    return request.param


@pytest.fixture
def server(address):
    """A connection for messages that PyKMIP's client cannot build or parse."""
    connection = Connection(address, tls_context())
    with connection.socket:
        yield connection
