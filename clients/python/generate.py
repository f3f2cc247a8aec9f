"""Writes the client for ordinary programs, `_sync`, from the one for `async` programs.

`python generate.py` writes it, `python generate.py --check` says whether it is current.
"""

import re
import subprocess
import sys
from pathlib import Path

PACKAGE = Path(__file__).parent / "src" / "strongroom"
HEAD = "# Written by generate.py from _async/{name}: change that file.\n"

# In this order.
REPLACED = [
    (r"\b_nonblocking\b", "_blocking"),
    (r"\bAwaitable, ", ""),
    (r"\bAwaitable\[(\w+)\]", r"\1"),
    (r"async_?context", "context"),
    (r"for `async` programs\. `generate\.py`[^\"]*", "for ordinary programs."),
    (r", for `async` programs\.", "."),
    (r"between tasks", "between threads"),
    (r"\bawait ", ""),
    (r"\basync (def|with|for)\b", r"\1"),
    (r"\b__a(enter|exit)__\b", r"__\1__"),
    (r"\baclosing, ", ""),
    (r"\ba(close|closing)\b", r"\1"),
    (r"\bAsync([A-Z])", r"\1"),
]


def written(name: str, text: str) -> str:
    """The text of the file of the same name in `_sync`."""
    for pattern, replacement in REPLACED:
        text = re.sub(pattern, replacement, text)
    text = HEAD.format(name=name) + text
    for step in (["check", "--select=I", "--fix"], ["format"]):
        ruff = [sys.executable, "-m", "ruff", *step, "--quiet", f"--stdin-filename={PACKAGE / '_sync' / name}", "-"]
        text = subprocess.run(ruff, input=text, capture_output=True, text=True, check=True).stdout
    return text


def main() -> int:
    """Write the files, or compare them."""
    old = []
    for source in sorted((PACKAGE / "_async").glob("*.py")):
        target, text = PACKAGE / "_sync" / source.name, written(source.name, source.read_text())
        if not target.is_file() or target.read_text() != text:
            old.append(source.name)
            if "--check" not in sys.argv:
                target.write_text(text)
    if old and "--check" in sys.argv:
        print(f"_sync is not current: {', '.join(old)}; run python clients/python/generate.py", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
