"""Every kind of key on a real cluster. Other implementations judge its results in chaos-tests/crosscheck."""

import hashlib
import os
import re
import subprocess
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from strongroom import Client, MakeMac, Sign, Verify, VerifyMac, problems, sealing
from strongroom.models import Limits

New = Callable[..., str]
DAY = timedelta(days=1)
PRIVATE = X25519PrivateKey.generate()
RECIPIENT = PRIVATE.public_key().public_bytes_raw()


def permit_export(cluster: Any, key: str) -> None:
    """No role has that right."""
    text = 'permit(principal, action in Action::"export_keys", resource);'
    cluster.call("PUT", f"/v1/keys/{key}/policies/export", {"text": text})


@pytest.fixture
def new(cluster: Any) -> New:
    """Creates a key, and gives its name."""
    return lambda **options: cluster.keys.create(f"key-{uuid.uuid4().hex}", **options).name


def test_a_key_goes_through_its_states(cluster: Any, new: New) -> None:
    name = new(activate_at=datetime.now(UTC) + DAY)
    assert cluster.keys.activate(name, dry_run=True) is None
    assert cluster.keys.read(name).state == "pre_active"
    assert cluster.keys.activate(name).state == "enabled"
    ciphertext = cluster.encrypt(name, b"x").ciphertext
    for change, state in [(cluster.keys.suspend, "suspended"), (cluster.keys.deactivate, "deactivated")]:
        assert change(name).state == state
        assert cluster.decrypt(name, ciphertext).plaintext == b"x"
        with pytest.raises(problems.WrongState):
            cluster.encrypt(name, b"x")
    since = datetime(2020, 1, 1, tzinfo=UTC)
    key = cluster.keys.compromise(name, "leaked", occurred_at=since)
    assert (key.compromised.reason, key.compromised.occurred_at) == ("leaked", since)
    assert [it.state for it in key.transitions][-4:] == ["enabled", "suspended", "deactivated", "compromised"]
    with pytest.raises(problems.WrongState):
        cluster.decrypt(name, ciphertext)
    assert cluster.decrypt(name, ciphertext, accept_compromised=True).compromised
    assert cluster.decrypt_any(ciphertext, accept_compromised=True).compromised
    assert cluster.decrypt_sealed(name, ciphertext, recipient=RECIPIENT, accept_compromised=True).compromised
    assert cluster.reencrypt(name, ciphertext, to_key=new(), accept_compromised=True).compromised


def test_a_version_goes_through_its_states(cluster: Any, new: New) -> None:
    name, keys = new(), cluster.keys
    keys.rotate(name)
    key = keys.set_primary(name, 1)
    assert (key.primary_version, key.latest_version, cluster.encrypt(name, b"x").version) == (1, 2, 1)
    assert keys.activate_version(name, 2).state == "enabled"
    assert keys.suspend_version(name, 2).state == "suspended"
    assert keys.deactivate_version(name, 2).state == "deactivated"
    assert keys.compromise_version(name, 2, "leaked").compromised.reason == "leaked"
    assert [version.usage.uses for version in keys.versions(name)] == [1, 0]


def test_limits_and_dates_are_set_and_cleared(cluster: Any, new: New) -> None:
    end, label = (datetime.now(UTC) + DAY).replace(microsecond=0), uuid.uuid4().hex
    other = new(labels={"test": label})
    name = new(max_uses=1, max_bytes=9, expires_at=end, destruction_unused_for=DAY, labels={"test": label})
    cluster.encrypt(name, b"abc")
    with pytest.raises(problems.LimitReached):
        cluster.encrypt(name, b"x")
    key = cluster.keys.read(name)
    assert (key.limits, key.expires_at, key.usage.uses, key.usage.bytes) == (Limits(1, 9), end, 1, 3)
    listed = cluster.keys.list(label=("test", label), owner=key.owner, order_by="last_used")
    assert [key.name for key in listed] == [name, other]
    key = cluster.keys.update(
        name, clear=["max_uses", "expires_at"], rotation_period=9 * DAY, rotation_jitter=DAY, retire_after=2 * DAY
    )
    assert (key.limits, key.expires_at) == (Limits(None, 9), None)
    assert (key.rotation.jitter, key.rotation.retire_after) == (DAY, 2 * DAY)
    with pytest.raises(problems.WrongState, match="force"):
        cluster.keys.schedule_destruction(name)
    assert cluster.keys.schedule_destruction(name, force=True).state == "destruction_scheduled"


def test_what_is_signed_is_verified(cluster: Any, new: New) -> None:
    name, digest = new(algorithm="ecdsa-p256"), cluster.hash(b"m")
    assert digest == hashlib.sha256(b"m").digest()
    signed = cluster.sign(name, digest=digest, encoding="jws")
    assert (signed.scheme, len(signed.signature)) == ("ecdsa-sha256", 86)
    assert signed.receipt is not None
    cluster.keys.rotate(name)
    assert cluster.verify(name, b"m", signature=signed.signature, encoding="jws").version == 1
    assert not cluster.verify(name, b"m", signature=signed.signature, encoding="jws", version=2)
    good, bad = cluster.sign_batch(name, [b"m", Sign(digest=b"short")])
    assert isinstance(bad, problems.InvalidArgument)
    items = [Verify(good.signature, b"m"), Verify(good.signature, b"n"), Verify(good.signature, digest=b"short")]
    assert [bool(result) for result in cluster.verify_batch(name, items)] == [True, False, False]


def test_a_mac_is_verified(cluster: Any, new: New) -> None:
    name = new(algorithm="hmac-sha256")
    mac = cluster.mac(name, b"m").mac
    cluster.keys.rotate(name)
    assert [it.mac == mac for it in cluster.mac_batch(name, [b"m", MakeMac(b"m", version=1)])] == [False, True]
    assert cluster.verify_mac(name, b"m", mac=mac).version == 1
    checked = cluster.verify_mac_batch(name, [VerifyMac(mac, b"m"), VerifyMac(mac, b"n")])
    assert [it.valid for it in checked] == [True, False]


def test_certificates_and_public_keys_are_shown(cluster: Any, new: New) -> None:
    name = new(algorithm="ed25519", labels={"jwks": "true"})
    assert "CERTIFICATE REQUEST" in cluster.csr(name, "CN=shop", san=["dns:shop.example"]).csr
    made = cluster.self_signed_certificate(name, "CN=shop", ttl=DAY)
    assert list(cluster.keys.certificates(name)) == []
    assert cluster.keys.store_certificate(name, made.certificate) == made
    assert list(cluster.keys.certificates(name)) == [made]
    assert cluster.keys.public_key(name, version=1).jwk["kid"] == f"{name}:1"
    assert all("kid" in jwk for jwk in cluster.jwks())
    cluster.keys.update(name, labels={"jwks": None})


def test_secrets_are_the_same_in_the_clear_and_sealed(cluster: Any, new: New) -> None:
    name = new(algorithm="x25519")
    agreed = cluster.agree(name, RECIPIENT).shared_secret
    assert cluster.agree_sealed(name, RECIPIENT, recipient=RECIPIENT).open(PRIVATE) == agreed

    name, private = new(algorithm="ml-kem-768"), MLKEM768PrivateKey.generate()
    made = cluster.encapsulate(name)
    assert cluster.decapsulate_sealed(name, made.ciphertext, recipient=RECIPIENT).open(PRIVATE) == made.shared_secret
    made = cluster.encapsulate_sealed(name, recipient=private.public_key().public_bytes_raw())
    assert cluster.decapsulate(name, made.ciphertext).shared_secret == made.open(private)

    name = new(purpose="derive")
    derived = cluster.derive(name, b"tenant", bits=128).derived
    assert cluster.derive_sealed(name, b"tenant", bits=128, recipient=RECIPIENT).open(PRIVATE) == derived
    assert repr(derived) not in repr(cluster.derive(name, b"tenant", bits=128))

    name = new()
    pair = cluster.data_key_pair(name, "ed25519", aad=b"1")
    assert cluster.decrypt(name, pair.wrapped_private_key, aad=b"1").plaintext == pair.private_key
    assert cluster.data_key_pair(name, "ed25519", wrapped_only=True).private_key is None
    pair = cluster.data_key_pair_sealed(name, "ed25519", aad=b"1", recipient=RECIPIENT)
    assert cluster.decrypt(name, pair.ciphertext, aad=b"1").plaintext == pair.open(PRIVATE)
    assert len(pair.public_key) == 44


def test_material_comes_and_goes(cluster: Any, new: New) -> None:
    name, keys, material = new(origin="external", export="plaintext"), cluster.keys, os.urandom(32)
    assert keys.read(name).state == "pending_import"
    end = (datetime.now(UTC) + DAY).replace(microsecond=0)
    key = keys.import_material(name, material, material_expires_at=end)
    assert (key.state, key.material_expires_at) == ("enabled", end)
    permit_export(cluster, name)
    assert keys.export(name).key_material == material
    assert keys.export_sealed(name, recipient=RECIPIENT).open(PRIVATE) == material
    wrapping = new(algorithm="aes-256-kwp")
    wrapped = cluster.wrap_key(wrapping, name).wrapped
    assert wrapped == cluster.wrap(wrapping, material).wrapped
    assert cluster.unwrap(wrapping, wrapped).key_material == material
    assert cluster.unwrap_sealed(wrapping, wrapped, recipient=RECIPIENT).open(PRIVATE) == material

    parameters = keys.import_parameters(name)
    other = sealing.seal(parameters, os.urandom(32))
    with pytest.raises(problems.CryptographicFailure):
        keys.import_sealed(name, parameters.import_id, other)
    assert keys.import_sealed(name, parameters.import_id, other, new_version=True).primary_version == 2
    assert keys.export(name, version=1, form="raw").key_material == material


def test_a_restore_loosens_nothing(cluster: Any, new: New) -> None:
    name, keys = new(export="sealed"), cluster.keys
    permit_export(cluster, name)
    backup, foreign = keys.backup(name), keys.backup(name, recipient=keys.backup_recipient())
    keys.disable(name)
    assert keys.restore(backup, dry_run=True) is None
    assert keys.restore(backup).state == "disabled"
    with pytest.raises(problems.AlreadyExists):
        keys.restore(foreign, name=f"{name}-2")


@pytest.mark.parametrize("page", ["encryption", "signing", "agreement", "import-export"])
def test_the_pages_about_keys_work(
    page: str, environment: dict[str, str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Their commands are typed and their Python is run, with new names for their keys."""
    text = (Path(__file__).parents[3] / f"docs/using/{page}.md").read_text()
    for name in set(re.findall(r"\bkey create ([\w-]+)", text)):
        text = re.sub(rf"(?<![\w-]){name}(?![\w-])", f"{name}-{uuid.uuid4().hex}", text)
    shell, python = (
        "".join(re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL))
        for language in ["sh", "python"]
    )
    for variable, value in environment.items():
        monkeypatch.setenv(variable, value)
    monkeypatch.chdir(tmp_path)
    before = """
        set -eo pipefail
        strongroom() { "$STRONGROOM_BIN" "$@"; }
        api() { curl -fsS --cacert "$STRONGROOM_CACERT" --oauth2-bearer "$STRONGROOM_TOKEN" -H "$json" "$@"; }
        json='Content-Type: application/json' node=https://${STRONGROOM_ADDR%%,*}
    """
    typed = subprocess.run(["bash", "-c", before + shell], capture_output=True, check=False)
    assert typed.returncode == 0, typed.stderr
    assert "client." in python
    with Client() as client:
        exec(python, {"client": client})


def test_an_import_finishes_under_an_approval_rule(cluster: Any) -> None:
    api, namespace = cluster.api, f"imports-{os.urandom(4).hex()}"
    api.create_namespace({"name": namespace})
    own = cluster.in_namespace(namespace)
    ann, bob = (own.with_token(own.api.create_token({"name": "t", "roles": ["officer"]})["token"]) for _ in range(2))
    ann.keys.create("k", origin="external")
    own.api.put_approval_rule("imports", {"operations": ["import_key"], "approvals": 1})
    material = os.urandom(32)
    for _ in range(2):
        with pytest.raises(problems.ApprovalRequired) as held:
            ann.keys.import_material("k", material)
    assert set(held.value.secrets or {}) == {"sealed"}
    [request] = ann.api.list_approvals(state="pending")
    assert held.value.approval_id == request["id"]
    bob.api.approve(request["id"], {"hash": request["hash"]})
    assert ann.keys.import_material("k", material).state == "enabled"
