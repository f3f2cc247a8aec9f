# Written by generate.py from _async/changes.py: change that file.
"""How changes of keys are sent."""

from .._options import Conditions
from .._request import Request
from .uses import Uses


class Changes:
    """What all parts of `client.keys` share."""

    def __init__(self, caller: Uses) -> None:
        self._caller = caller

    def _post[T](
        self, path: str, kind: type[T], dry_run: bool, conditions: Conditions, body: object = None
    ) -> T | None:
        return self._caller._change(Request.change("POST", path, body, dry_run=dry_run, **conditions), kind)
