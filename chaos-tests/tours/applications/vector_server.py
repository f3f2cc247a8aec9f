"""Replaces the cluster for the test vectors, whose data keys no real cluster can decrypt."""

import base64
import contextlib
import json
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import trustme
from support import ROOT

VECTORS = json.loads((ROOT / "docs/reference/envelope-vectors.json").read_text())
KEY = "vectors"


def decrypt(item: dict[str, str]) -> dict[str, Any]:
    data_key = VECTORS["data_keys"].get(base64.b64decode(item["ciphertext"]).hex())
    if data_key is None:
        return {"problem": {"type": "about:blank", "title": "unknown", "status": 422, "code": "cryptographic_failure"}}
    return {"plaintext": base64.b64encode(bytes.fromhex(data_key)).decode(), "key": KEY, "version": 1}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v1/auth/login":
            response = self.server.session
        else:
            assert self.path == "/v1/decrypt/batch"
            response = {"results": [decrypt(item) for item in request["batch"]]}
        body = json.dumps(response).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def vector_server(folder: Path, session: dict[str, Any]) -> Iterator[dict[str, str]]:
    """Yields the variables that point an example to the server, which answers every login with `session`."""
    authority = trustme.CA()
    authority.cert_pem.write_to_path(folder / "ca.pem")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(tls)
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.session = session
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        try:
            yield {"STRONGROOM_ADDR": f"127.0.0.1:{server.server_port}", "STRONGROOM_CACERT": str(folder / "ca.pem")}
        finally:
            server.shutdown()
