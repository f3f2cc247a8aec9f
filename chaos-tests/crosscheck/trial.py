"""The cluster that is tried, its keys, and what was compared."""

import secrets
from dataclasses import dataclass, field

from strongroom import Client, Problem
from strongroom.models import Algorithm, Origin, Purpose, Scheme

MESSAGE = bytes(range(256)) * 3 + b"odd"


@dataclass(frozen=True)
class Key:
    """A key of the cluster whose material is known here: PKCS#8 of a pair, else its bytes."""

    name: str
    id: str
    algorithm: Algorithm
    material: bytes = field(repr=False)


@dataclass
class Trial:
    """One run."""

    client: Client
    comparisons: int = 0
    schemes: set[Scheme] = field(default_factory=set)
    """Those that were compared."""

    def same(self, what: str, got: object, expected: object) -> None:
        """One comparison. Every value is made for this run, so it may be shown."""
        if got != expected:
            raise AssertionError(f"{what}: expected {expected!r:.200}, got {got!r:.200}")
        self.comparisons += 1

    def create(self, algorithm: Algorithm, purpose: Purpose | None, origin: Origin) -> tuple[str, str]:
        """The name and the id of a new key that may be exported. One of RSA is good for everything."""
        purpose = "sign_and_encrypt" if algorithm.startswith("rsa") else purpose
        name = f"crosscheck-{algorithm}-{secrets.token_hex(4)}"
        key = self.client.keys.create(name, algorithm=algorithm, purpose=purpose, origin=origin, export="plaintext")
        return name, key.id

    def generated(self, algorithm: Algorithm, purpose: Purpose | None = None) -> Key:
        """A key that the cluster made."""
        name, key_id = self.create(algorithm, purpose, "generated")
        return Key(name, key_id, algorithm, self.client.keys.export(name).key_material)


def done[T](results: list[T | Problem]) -> list[T]:
    """The results of a batch in which nothing may fail."""
    for result in results:
        if isinstance(result, Problem):
            raise result
    return [result for result in results if not isinstance(result, Problem)]
