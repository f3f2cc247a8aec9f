"""A running node notices by itself that it could not start again."""

import secrets
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import jwt
import pytest

from clouds import Cloud, Google, Json, RejectionError, Request, self_signed
from nodes import Cluster, Node, Seal, Site

EXPIRY = "strongroom_seal_credential_expiry_timestamp_seconds"


@pytest.fixture
def frequent_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nodes check every two seconds instead of every five minutes."""
    monkeypatch.setenv("CHAOS_WAIT_DIVISOR", "150")


class StandbyVault(Cloud):
    """Like a performance standby, it answers the first uses of a new token with status 412."""

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.uses: Counter[tuple[str, str]] = Counter()
        self.tokens: set[str] = set()
        self.plaintexts: dict[str, str] = {}

    def answer(self, request: Request) -> Json:
        operation = request.path.removesuffix("/k").rpartition("/")[2]
        if operation == "login":
            token = self.site.secret()
            self.tokens.add(token)
            return {"auth": {"client_token": token}}
        self.uses[request.bearer, operation] += 1
        if self.uses[request.bearer, operation] <= 2:
            raise RejectionError(412, {"errors": ["required index state not present"]})
        if operation == "encrypt":
            ciphertext = f"vault:v1:{secrets.token_hex(8)}"
            self.plaintexts[ciphertext] = request.fields["plaintext"]
            return {"data": {"ciphertext": ciphertext}}
        if operation == "decrypt":
            return {"data": {"plaintext": self.plaintexts[request.fields["ciphertext"]]}}
        assert operation == "revoke-self"
        self.tokens.remove(request.bearer)
        return {}

    def seal(self) -> Seal:
        files = {"token_file": self.token_file, "ca_file": self.ca_file}
        return {"kind": "vault", "key": "transit/k", "endpoint": self.url, "role": "kms"} | files


@pytest.fixture
def standby(site: Site) -> Iterator[StandbyVault]:
    with StandbyVault(site) as vault:
        yield vault


def test_a_lagging_or_hanging_vault_keeps_no_token(site: Site, standby: StandbyVault) -> None:
    node = Node(site, "n1", standby.seal()).start()
    node.restart()
    node.wait_for(lambda: not standby.tokens)

    release = threading.Event()
    standby.intercept = lambda request, _: "/encrypt/" in request.path and release.wait(60)
    assert "no answer within" in node.reseal_error()
    release.set()
    assert not standby.tokens


@pytest.mark.usefixtures("frequent_checks")
def test_each_failure_of_a_seal_is_noticed_and_cleared(site: Site, google: Google) -> None:
    node = Node(site, "n1", google.seal()).start()

    def await_health(value: int) -> None:
        node.wait_for(lambda: node.seal_gauge() == value)

    for intercept in (
        lambda: google.fail(403, ":decrypt"),
        lambda: setattr(google, "intercept", lambda _, body: body.update(plaintext="AAAA", plaintextCrc32c=None)),
    ):
        intercept()
        await_health(0)
        google.recover()
        await_health(1)

    Path(google.token_file).unlink()
    await_health(0)
    Path(google.token_file).write_text(google.jwt)
    await_health(1)

    # The node still has its PIN, so it repairs the sealed copy.
    node.sealed_pin.unlink()
    node.wait_for(node.sealed_pin.exists)
    node.sealed_pin.write_text("{")
    node.wait_for(lambda: "ciphertext" in node.sealed_pin.read_text())
    node.restart()

    google.keys.clear()
    await_health(0)


@pytest.mark.usefixtures("frequent_checks")
def test_a_follower_that_could_not_start_lowers_what_the_cluster_survives(site: Site, google: Google) -> None:
    leader = Node(site, "n1", None).start()
    cluster = Cluster(leader)
    sealed = Node(site, "n2", google.seal()).start()
    plain = Node(site, "n3", None).start()
    cluster.add(sealed)
    cluster.add(plain)

    def await_survives(nodes: int) -> None:
        leader.wait_for(lambda: cluster.json("cluster", "status")["survives"]["nodes"] == nodes)
        leader.wait_for(lambda: nodes in [node.gauge("strongroom_survives_nodes") for node in cluster.members])

    await_survives(1)
    google.fail(403)
    leader.wait_for(lambda: "n2" in cluster.findings().get("seal", {}).get("message", ""))
    await_survives(0)
    google.recover()
    await_survives(1)

    Path(plain.pin_file).unlink()
    leader.wait_for(lambda: "n3" in cluster.findings().get("restart", {}).get("message", ""))
    await_survives(0)


@pytest.mark.usefixtures("frequent_checks")
def test_each_file_of_a_start_is_checked(site: Site) -> None:
    certificate, key = self_signed(site)
    node = Node(site, "n1", None, f'tls = {{ certificate = "{certificate}", key = "{key}" }}').start()
    for file in (node.pin_file, node.token, node.config[1], certificate, key):
        path = Path(file)
        content = path.read_bytes()
        for damage in (path.unlink, lambda path=path: path.write_text("other")):
            damage()
            node.wait_for(lambda: node.gauge('strongroom_warnings{setting="restart"}') == 1)
            path.write_bytes(content)
            node.wait_for(lambda: node.gauge('strongroom_warnings{setting="restart"}') == 0)


def test_drain_waits_for_the_right_pin(site: Site) -> None:
    node = Node(site, "n1", None).start()
    Cluster(node)
    pin = Path(node.pin_file).read_text()
    Path(node.pin_file).write_text("other")
    assert "does not open the token" in site.fail("drain", *node.config, "--timeout", "3s")
    site.succeed("drain", *node.config, "--force", "--timeout", "60s")
    Path(node.pin_file).write_text(pin)
    site.succeed("drain", *node.config, "--timeout", "60s")

    # The next pod or unit may have this folder, so the drain succeeds, but not "safely".
    config = node.config[1].read_text()
    node.config[1].write_text('log.file = "/missing/folder/log"\n' + config)
    drained = site.run("drain", *node.config, "--timeout", "60s")
    assert drained.returncode == 0
    assert "may not start again: `log.file`" in drained.stderr
    node.config[1].write_text(config)

    other = Node(site, "n2", None)
    Path(other.pin_file).write_text(pin)
    other.start()
    Path(node.token).write_bytes(Path(other.token).read_bytes())
    assert "token of another node" in site.fail("drain", *node.config, "--timeout", "3s")


def test_drain_waits_if_a_seal_is_added_to_the_token_in_use(site: Site, google: Google) -> None:
    node = Node(site, "n1", None).start()
    Cluster(node)
    node.configure(google.seal())
    assert "cannot be sealed" in site.fail("drain", *node.config, "--timeout", "3s")

    config = node.config[1].read_text()
    node.config[1].write_text(config.replace(f'"{node.token}"', f'"{node.token}.new"'))
    drained = site.run("drain", *node.config, "--timeout", "60s")
    assert drained.returncode == 0
    assert "must join the cluster again" in drained.stderr


def test_each_drain_checks_the_seal_again(site: Site, google: Google) -> None:
    node = Node(site, "n1", google.seal()).start()
    Cluster(node)
    site.succeed("drain", *node.config, "--timeout", "60s")
    google.fail(403)
    site.fail("drain", *node.config, "--timeout", "2s")


def test_a_jwt_that_nothing_replaces_is_reported(site: Site, google: Google) -> None:
    now = int(time.time())

    def issue(age: int, left: int) -> None:
        google.jwt = site.secret(jwt.encode({"iat": now - age, "exp": now + left}, secrets.token_hex(32)))
        Path(google.token_file).write_text(google.jwt)

    issue(0, 3600)
    node = Node(site, "n1", google.seal()).start()
    cluster = Cluster(node)
    node.wait_for(lambda: node.gauge(EXPIRY) == now + 3600)
    assert "seal_credential" not in cluster.findings()

    issue(86400, 1800)
    node.wait_for(lambda: node.gauge(EXPIRY) == now + 1800)
    assert "nothing has replaced the JWT" in cluster.findings()["seal_credential"]["message"]
    assert "nothing has replaced the JWT" in cluster.run("status")
    assert node.probe_credential()["verdict"] == "weak"
    assert "may not start again" in site.run("drain", *node.config, "--timeout", "60s").stderr


def test_a_token_of_eks_pod_identity_is_refused_before_it_is_sent(site: Site, google: Google) -> None:
    token = site.secret(jwt.encode({"aud": ["pods.eks.amazonaws.com"]}, secrets.token_hex(32)))
    endpoints = {"endpoint": google.url, "auth_endpoint": google.url, "ca_file": google.ca_file}
    login = {"role": "arn:aws:iam::123456789012:role/strongroom", "token_file": site.file(token)}
    node = Node(site, "n1", {"kind": "aws", "key": "alias/k"} | endpoints | login)
    assert "EKS Pod Identity, which is not supported" in site.fail("hsm", "probe", *node.config)
    assert not google.requests
