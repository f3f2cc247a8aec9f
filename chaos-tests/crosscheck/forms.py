"""The forms in which keys leave the cluster."""

from Crypto.IO import PEM
from jwt.algorithms import ECAlgorithm, OKPAlgorithm, RSAAlgorithm
from strongroom.models import Algorithm

from pairs import Pair, load, url_safe
from trial import Key, Trial


def public_key(trial: Trial, key: Key) -> None:
    """PEM, raw and JWK are what follows from the private key."""
    shown, pair = trial.client.keys.public_key(key.name), load(key.algorithm, key.material)
    trial.same(f"pem of {key.name}", PEM.decode(shown.pem)[:2], (pair.spki, "PUBLIC KEY"))
    trial.same(f"raw of {key.name}", shown.raw, pair.raw)
    expected = _jwk(key.algorithm, pair) | {"kid": f"{key.name}:1"}
    # `use`, and `alg` where it is optional, are advice.
    members = {name: value for name, value in shown.jwk.items() if name in expected or name not in ("use", "alg")}
    trial.same(f"jwk of {key.name}", members, expected)


def seed(trial: Trial, key: Key) -> None:
    """The raw export is the seed, and an import of it gives the same key."""
    keys, pair = trial.client.keys, load(key.algorithm, key.material)
    trial.same(f"seed of {key.name}", keys.export(key.name, form="raw").key_material, pair.seed)
    name, _ = trial.create(key.algorithm, None, "external")
    keys.import_material(name, pair.seed)
    trial.same(f"public key of the seed of {key.name}", keys.public_key(name).raw, pair.raw)


def data_key_pair(trial: Trial, algorithm: Algorithm) -> None:
    """Its halves belong together."""
    name, _ = trial.create("aes-256-gcm", None, "generated")
    made = trial.client.data_key_pair(name, algorithm, aad=b"pair")
    private = trial.client.decrypt(name, made.wrapped_private_key, aad=b"pair").plaintext
    trial.same(f"private key of a pair of {algorithm}", made.private_key, private)
    trial.same(f"public key of a pair of {algorithm}", made.public_key, load(algorithm, private).spki)


def _jwk(algorithm: Algorithm, pair: Pair) -> dict[str, str]:
    raw = url_safe(pair.raw).decode()
    if algorithm.startswith(("ml-", "x-wing")):
        return {"kty": "AKP", "alg": "X-Wing" if algorithm == "x-wing" else algorithm.upper(), "pub": raw}
    if algorithm == "x25519":
        return {"kty": "OKP", "crv": "X25519", "x": raw}
    public = pair.private.public_key()
    if algorithm == "ed25519":
        return OKPAlgorithm.to_jwk(public, as_dict=True)
    if algorithm.startswith("rsa"):
        return {name: value for name, value in RSAAlgorithm.to_jwk(public, as_dict=True).items() if name != "key_ops"}
    return ECAlgorithm.to_jwk(public, as_dict=True)
