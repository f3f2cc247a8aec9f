"""Runs the manual's recipe for SeaweedFS through rotation and disabling."""

import contextlib
import os
from pathlib import Path

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from support import PORTS, running, strongroom, wait_until

SERVICES = ["s3", "master", "volume", "filer"]
URL = f"http://127.0.0.1:{PORTS[0]}"


@contextlib.contextmanager
def seaweedfs(folder):
    """Runs the manual's server on reserved ports, without telemetry or this cluster's variables."""
    command = [os.environ["WEED_BIN"], "-logtostderr", "server", "-ip=127.0.0.1", "-dir=.", "-s3", "-s3.config=s3.json"]
    command += ["-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=100"]
    command += ["-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"]
    # The server would wait this long before it stops.
    command += ["-volume.preStopSeconds=0"]
    sockets = []
    for service, port, grpc_port in zip(SERVICES, PORTS[:4], PORTS[4:8], strict=True):
        command += [f"-{service}.port={port}", f"-{service}.port.grpc={grpc_port}"]
        # SeaweedFS has no option to move these.
        sockets.append(Path(f"/tmp/seaweedfs-{service}-grpc-{grpc_port}.sock"))  # noqa: S108
    try:
        with running(command, folder / "weed.log", cwd=folder, env={"HOME": str(folder)}):
            wait_until("SeaweedFS is ready", lambda: requests.get(f"{URL}/status", timeout=60).ok)
            yield
    finally:
        for socket in sockets:
            socket.unlink(missing_ok=True)


def test_the_recipe(workspace, monkeypatch):
    monkeypatch.setenv("S3_URL", URL)
    config = Config(retries={"total_max_attempts": 1})
    credentials = {"aws_access_key_id": "admin", "aws_secret_access_key": "change-me"}
    s3 = boto3.client("s3", endpoint_url=URL, config=config, **credentials)

    def write(name, body):
        s3.put_object(Bucket="invoices", Key=name, Body=body, ServerSideEncryption="aws:kms", SSEKMSKeyId="objects")

    def read(name):
        return s3.get_object(Bucket="invoices", Key=name)["Body"].read()

    workspace.follow("SeaweedFS")
    with seaweedfs(workspace.folder):
        assert workspace.follow("Store an object").endswith("invoice 17\n")
        s3.put_object(Bucket="invoices", Key="plain", Body=b"not encrypted")

        strongroom("key", "rotate", "objects")
        write("18", b"invoice 18")
        assert [read("17"), read("18")] == [b"invoice 17\n", b"invoice 18"]

        strongroom("key", "disable", "objects")
        with pytest.raises((BotoCoreError, ClientError)):
            read("17")
        with pytest.raises(ClientError):
            write("19", b"invoice 19")
        strongroom("key", "enable", "objects")
        assert read("17") == b"invoice 17\n"

    volumes = b"".join(file.read_bytes() for file in workspace.folder.glob("*.dat"))
    assert b"not encrypted" in volumes
    assert b"invoice 1" not in volumes
