"""Runs the manual's recipe for Parquet through rotation and disabling."""

import pyarrow as pa
import pytest
from pyarrow import parquet
from strongroom import Client
from strongroom.problems import WrongState

from parquet_columns import read, write
from support import strongroom

ROWS = [{"order": 17, "card": "4111 1111 1111 1111"}]


def test_the_recipe(workspace):
    assert f"{ROWS}\n" in workspace.follow("Parquet")
    file = workspace.folder / "orders.parquet"
    path = str(file)
    assert b"4111 1111" not in file.read_bytes()
    with pytest.raises(OSError, match="encrypted"):
        parquet.read_table(path)

    strongroom("key", "rotate", "tables")
    strongroom("key", "rotate", "card-numbers")
    with Client(token=strongroom("token", "create", "reader", "--role", "user", "-o", "name").split()[0]) as client:
        write(client, read(client, path), f"{path}.new")
        assert read(client, f"{path}.new").to_pylist() == ROWS

        strongroom("key", "disable", "card-numbers")
        with pytest.raises(WrongState):
            read(client, path)
        with pytest.raises(WrongState):
            write(client, pa.Table.from_pylist(ROWS), f"{path}.refused")
        assert read(client, path, ["order"]).to_pylist() == [{"order": 17}]
        strongroom("key", "disable", "tables")
        with pytest.raises(WrongState):
            read(client, path, ["order"])
