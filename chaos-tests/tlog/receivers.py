"""Receivers for each kind of sink, and a witness that cosigns with ML-DSA, on loopback.

Prints their ports and the witness's key as one line of JSON. Each receiver checks what it gets
and appends the records to `<name>.got`. While the file `down` exists, they take nothing.
"""

import hashlib
import hmac
import json
import re
import ssl
import struct
import sys
import time
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import BaseRequestHandler, StreamRequestHandler, ThreadingTCPServer
from threading import Lock, Thread

from aics_tlog import checkpoint, tree
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, mldsa
from google.protobuf import json_format
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import (
    ExportLogsServiceRequest,
)

# The syslog parser needs lark 0.6, which imports two modules under names that Python 3.15 dropped.
sys.modules.update(sre_parse=re._parser, sre_constants=re._constants)
from syslog_rfc5424_parser import SyslogMessage

SECRET = Path("secret").read_text("utf-8-sig").strip()
DOWN = Path("down")
BODY_MAX = 100_000
WRITING = Lock()
# The syslog parser keeps the state of its one lexer in a global.
PARSING = Lock()


def keep(name: str, records: list[str]) -> None:
    with WRITING, Path(f"{name}.got").open("a") as file:
        file.writelines(record + "\n" for record in records)


class Witness:
    """c2sp.org/tlog-witness for one log, with signatures of type 0x06."""

    def __init__(self) -> None:
        self.name, self.key = "ml-dsa.example", mldsa.MLDSA44PrivateKey.generate()
        typed = b"\x06" + self.key.public_key().public_bytes_raw()
        self.id = hashlib.sha256(self.name.encode() + b"\n" + typed).digest()[:4]
        self.vkey = f"{self.name}+{self.id.hex()}+{b64encode(typed).decode()}"
        self.size, self.root = 0, b""

    def add(self, body: str) -> tuple[int, str]:
        lines, note = body.split("\n\n", 1)
        old, *proof = lines.split("\n")
        if old != f"old {self.size}":
            return 409, f"{self.size}\n"
        head, _ = checkpoint.checkpoint_from_note(note)
        path = [b64decode(line) for line in proof]
        if self.size:
            assert tree.verify_consistency(
                self.size, head.size, self.root, head.root, path
            )
        self.size, self.root = head.size, head.root
        name, origin = (
            bytes([len(it)]) + it.encode() for it in (self.name, head.origin)
        )
        now, leaves = (
            struct.pack(">Q", int(time.time())),
            struct.pack(">QQ", 0, head.size),
        )
        signature = self.key.sign(
            b"subtree/v1\n\0" + name + now + origin + leaves + head.root
        )
        return (
            200,
            f"\N{EM DASH} {self.name} {b64encode(self.id + now + signature).decode()}\n",
        )


class Http(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status, answer = 200, "{}"
        if self.path == "/add-checkpoint":
            status, answer = WITNESS.add(body.decode())
        elif DOWN.exists():
            status = 503
        elif len(body) > BODY_MAX:
            status = 413
        elif self.path.endswith("/v1/logs"):
            self.otlp(body)
        else:
            self.webhook(body)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(answer.encode())))
        self.end_headers()
        self.wfile.write(answer.encode())

    def otlp(self, body: bytes) -> None:
        assert self.headers["Authorization"] == SECRET
        (logs,) = json_format.Parse(body, ExportLogsServiceRequest()).resource_logs
        records = logs.scope_logs[0].log_records
        assert all(abs(it.time_unix_nano / 1e9 - time.time()) < 3600 for it in records)
        name = self.path.removesuffix("/v1/logs")[1:] or "otlp"
        keep(name, [it.body.string_value for it in records])

    def webhook(self, body: bytes) -> None:
        mac = hmac.new(SECRET.encode(), body, "sha256").hexdigest()
        assert self.headers["X-Strongroom-Signature"] == f"sha256={mac}"
        lines = body.decode().splitlines()
        first, last = json.loads(lines[0]), json.loads(lines[-1])
        if first["action"] != "gap":
            assert (
                self.headers["X-Strongroom-Leaves"] == f"{first['leaf']}-{last['leaf']}"
            )
        keep(self.path[1:], lines)


class Syslog(StreamRequestHandler):
    def handle(self) -> None:
        data, records = self.rfile.read(), []
        while data:
            length, data = data.split(b" ", 1)
            with PARSING:
                message = SyslogMessage.parse(data[: int(length)].decode("ascii"))
            assert (message.appname, message.facility.value) == ("strongroom", 13)
            records.append(message.msg)
            data = data[int(length) :]
        while DOWN.exists():
            time.sleep(0.05)
        keep(
            "syslog-tls" if isinstance(self.request, ssl.SSLSocket) else "syslog",
            records,
        )


def certified() -> ssl.SSLContext:
    """For `localhost`, with the certificate in `receivers.pem`."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name, day = x509.Name.from_rfc4514_string("CN=receivers"), timedelta(days=1)
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), 1, now - day, now + day
    )
    names = x509.SubjectAlternativeName([x509.DNSName("localhost")])
    certificate = builder.add_extension(names, critical=False).sign(
        key, hashes.SHA256()
    )
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    Path("receivers.pem").write_bytes(certificate.public_bytes(pem))
    Path("receivers.key").write_bytes(
        key.private_bytes(pem, form, serialization.NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("receivers.pem", "receivers.key")
    return context


def serve(handler: type[BaseRequestHandler], tls: ssl.SSLContext | None) -> str:
    server = ThreadingTCPServer(("127.0.0.1", 0), handler)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    Thread(target=server.serve_forever, daemon=True).start()
    return f"localhost:{server.server_address[1]}"


WITNESS, TLS = Witness(), certified()
places = {"http": serve(Http, None), "https": serve(Http, TLS), "vkey": WITNESS.vkey}
places |= {"syslog": serve(Syslog, None), "syslog_tls": serve(Syslog, TLS)}
print(json.dumps(places), flush=True)
sys.stdin.read()
