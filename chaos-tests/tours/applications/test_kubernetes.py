"""A real kube-apiserver authenticates our client certificates, and our JWTs with the manual's options."""

import contextlib
import json
import os
import ssl
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from support import CA, ROOT, URL, run, show

PROGRAMS = Path(os.environ["KUBERNETES_API_SERVER_FOLDER"])
API_PORT, ETCD_PORT = os.environ["FREE_PORTS"].split(",")[:2]
CLAIMS = {"sub": "deploy", "aud": "kubernetes", "groups": ["ci"]}


def issue(name: str, profile: str, options: str, status: int = 0) -> None:
    """Writes NAME.key and NAME.pem."""
    request = f"openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key {options}"
    csr = subprocess.check_output(request.split(), text=True)
    Path(f"{name}.pem").write_text(run(f"ca sign internal {profile} -", csr, status))


def sign(key: str, **claims: Any) -> str:
    return run(f"jwt sign --namespace kubernetes -k {key}", json.dumps(CLAIMS | claims))


def identify(token: str = "", certificate: str = "") -> list[str] | None:
    """Returns the user and the groups as the API server sees them, or None if it rejects the credential."""
    tls = ssl.create_default_context(cafile="root.pem")
    if certificate:
        tls.load_cert_chain(f"{certificate}.pem", f"{certificate}.key")
    url = f"https://127.0.0.1:{API_PORT}/apis/authentication.k8s.io/v1/selfsubjectreviews"
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    response = httpx.post(url, json={}, headers=headers, verify=tls, trust_env=False, timeout=30)
    if response.status_code == 401:
        return None
    user = response.raise_for_status().json()["status"]["userInfo"]
    return [user["username"], *sorted(set(user["groups"]) - {"system:authenticated"})]


@contextlib.contextmanager
def running(program: str, options: str) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen([PROGRAMS / program, *options.split()], env={}) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture(scope="module", autouse=True)
def api_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    os.chdir(tmp_path_factory.mktemp("kubernetes"))
    run("ca create root --subject CN=Root")
    run("ca create internal --subject CN=Internal --parent root")
    Path("root.pem").write_text(run("ca certificate root"))
    put = f"ca profile put --requester {show('whoami')['principal']} --max-ttl 1h internal"
    run(f"{put} servers --ip-range 127.0.0.1/32")
    run(f"{put} people --usage client --common-name * --organization developers --organization on-call")
    issue("api", "servers", "-subj / -addext subjectAltName=IP:127.0.0.1")
    run("namespace create kubernetes")
    for name in ["ecdsa-p256", "rsa-2048"]:
        key = show(f"key create {name} --namespace kubernetes --algorithm {name} --purpose sign_verify")
        run(f"jwt openid-key add {key['id']} --namespace kubernetes")

    manual = (ROOT / "docs/using/signing.md").read_text()
    oidc = " ".join(line for line in manual.splitlines() if line.startswith("--oidc-"))
    oidc = oidc.replace("https://kms.example", f"{URL}/v1/namespaces/kubernetes").replace("ca.pem", str(CA))
    etcd_url = f"http://127.0.0.1:{ETCD_PORT}"
    etcd = f"--listen-client-urls {etcd_url} --advertise-client-urls {etcd_url} --listen-peer-urls http://127.0.0.1:0"
    options = f"""--etcd-servers {etcd_url} --bind-address 127.0.0.1 --secure-port {API_PORT}
        --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 10.202.0.0/24
        --tls-cert-file api.pem --tls-private-key-file api.key --service-account-issuer test
        --service-account-key-file api.pem --service-account-signing-key-file api.key
        --anonymous-auth=false --client-ca-file root.pem {oidc}"""
    with running("etcd", etcd), running("kube-apiserver", options) as server:
        token = sign("ecdsa-p256")
        deadline = time.monotonic() + 120
        while True:
            with contextlib.suppress(httpx.HTTPError):
                if identify(token):
                    break
            assert server.poll() is None and time.monotonic() < deadline, "the API server accepts no JWT"
            time.sleep(0.5)
        yield


def test_a_certificate_has_the_groups_of_its_profile_also_after_a_rollover() -> None:
    issue("old", "people", "-subj /CN=Deploy_1")
    run("ca rollover internal")
    issue("new", "people", "-subj /CN=Deploy_1/O=developers")
    for name in ["old", "new"]:
        assert identify(certificate=name) == ["Deploy_1", "developers", "on-call"]
    assert identify(certificate="api") is None


def test_a_requester_cannot_choose_a_system_name() -> None:
    issue("user", "people", "-subj /CN=system:kube-scheduler", status=2)
    issue("group", "people", "-subj /CN=deploy/O=system:masters")
    assert identify(certificate="group") == ["deploy", "developers", "on-call"]


@pytest.mark.parametrize("key", ["ecdsa-p256", "rsa-2048"])
def test_a_jwt_is_accepted_before_and_after_a_rotation(key: str) -> None:
    assert identify(sign(key)) == ["kms:deploy", "kms:ci"]
    # The API server caches its verdicts, so it must not have seen this token.
    old = sign(key, sub="old")
    run(f"key rotate {key} --namespace kubernetes")
    assert identify(sign(key)) == ["kms:deploy", "kms:ci"]
    assert identify(old) == ["kms:old", "kms:ci"]
    assert identify(sign(key, aud="other")) is None


def test_a_label_or_another_namespace_cannot_add_a_key() -> None:
    run("key create labelled --namespace kubernetes --algorithm ecdsa-p256 --label jwks=true")
    assert identify(sign("labelled")) is None
    run(f"jwt openid-key add {show('key create ecdsa-p256 --algorithm ecdsa-p256')['id']}")
    claims = CLAIMS | {"iss": f"{URL}/v1/namespaces/kubernetes"}
    assert identify(run("jwt sign -k ecdsa-p256", json.dumps(claims))) is None
