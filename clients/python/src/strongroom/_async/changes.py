"""How changes of keys are sent."""

from .._options import Conditions
from .._request import Request
from .uses import AsyncUses


class AsyncChanges:
    """What all parts of `client.keys` share."""

    def __init__(self, caller: AsyncUses) -> None:
        self._caller = caller

    async def _post[T](
        self, path: str, kind: type[T], dry_run: bool, conditions: Conditions, body: object = None
    ) -> T | None:
        return await self._caller._change(Request.change("POST", path, body, dry_run=dry_run, **conditions), kind)
