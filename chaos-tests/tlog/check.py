"""Checks the exports in this folder with aics-tlog, and with the reader of docs/reference/audit-format.md."""

import json
from base64 import b64decode
from pathlib import Path
from typing import Any

from aics_tlog import checkpoint, note, tiles, tree
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey


def exported(name: str) -> list[Any]:
    return [json.loads(line) for line in Path(name).read_text().splitlines()]


def verified(text: str) -> checkpoint.Checkpoint:
    head, signed = checkpoint.checkpoint_from_note(text)
    assert note.verify_note(signed, [note.parse_vkey(header["log_key"])])
    return head


header, *entries = exported("log")
leaves = [b64decode(entry["bytes"]) for entry in entries]
log = tree.MerkleTree()
log.extend(leaves)
head = verified(header["checkpoint"])
assert (head.size, head.root) == (len(leaves), log.root())

proof, signed = Path("proof").read_text().split("\n\n", 1)
kind, index, *hashes = proof.split("\n")
assert (kind, index) == ("c2sp.org/tlog-proof@v1", "index 300")
then = verified(signed)
path = [b64decode(it) for it in hashes]
assert tree.verify_leaf_inclusion(leaves[300], 300, then.size, path, then.root)

part = exported("part")[0]
then = verified(part["checkpoint"])
path = [b64decode(it) for it in part["consistency"]]
assert tree.verify_consistency(334, then.size, log.root(334), then.root, path)

then = verified(Path("tiles/checkpoint").read_text())
reader = tiles.FileSystemTileReader("tiles")
assert tiles.tree_root_from_tiles(reader, then.size) == then.root
tiled = [tiles.read_entry(reader, index, then.size) for index in range(then.size)]
assert tiled[: len(leaves)] == leaves
for name, expected in tiles.materialise_tiles(tiled).items():
    assert Path("tiles", name).read_bytes() == expected, name

page = (Path(__file__).parents[2] / "docs/reference/audit-format.md").read_text()
source = page.split("```python\n")[1].split("```")[0]
assert len(source.splitlines()) <= 60
manual: dict[str, Any] = {}
exec(source, manual)  # noqa: S102
for leaf, entry in zip(leaves, entries, strict=True):
    read = manual["read_leaf"](leaf)
    for name in ["operation", "index", "outcome", "action", "principal", "roles", "aad"]:
        assert read[name] == entry.get(name), (name, entry)
    assert (read["source"] or "") == entry["source"]
    assert [key["id"] for key in read["keys"]] == [key["id"] for key in entry["keys"]]

# What somebody can make who has no member's slot.
key = Ed25519PrivateKey.generate()
header["checkpoint"] = checkpoint.sign_checkpoint(head, key, head.origin).serialise()
public = note.vkey_from_ed25519(head.origin, key.public_key())
header["log_key"] = note.format_vkey(public)
Path("forged").write_text("".join(json.dumps(it) + "\n" for it in [header, *entries]))
