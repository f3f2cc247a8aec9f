"""A program for `test_isolation.py`: forked workers use a client that their parent has used.

Arguments: the client class, a key, and the number of calls. It prints what it counted, as JSON.
"""

import asyncio
import inspect
import json
import multiprocessing
import sys
from typing import Any

import strongroom

WORKERS, CALLS_PER_WORKER = 4, 10


def main(kind: str, key: str, calls: int) -> None:
    client = getattr(strongroom, kind)()
    context = multiprocessing.get_context("fork")
    results = context.SimpleQueue()
    start = context.Barrier(WORKERS)

    async def call(method: str, *arguments: Any) -> Any:
        result = getattr(client, method)(*arguments)
        return await result if inspect.isawaitable(result) else result

    async def work(rows: list[tuple[bytes, bytes]]) -> None:
        start.wait()
        done = []
        for row, ciphertext in rows:
            decrypted = await call("decrypt", key, ciphertext)
            done.append((row, decrypted.plaintext, (await call("encrypt", key, row)).ciphertext))
        await call(close)
        results.put(done)

    async def parent() -> None:
        made = wrong = 0
        # Only the first calls after a fork are at risk, so the workers are short-lived.
        while made < calls:
            texts = [b"row %d" % (made + at) for at in range(WORKERS * CALLS_PER_WORKER // 2)]
            rows = list(zip(texts, [it.ciphertext for it in await call("encrypt_batch", key, texts)], strict=True))
            workers = [
                context.Process(target=lambda part: asyncio.run(work(part)), args=[rows[at::WORKERS]])
                for at in range(WORKERS)
            ]
            for worker in workers:
                worker.start()
            for worker in workers:
                worker.join()
                assert worker.exitcode == 0
            done = [it for _ in workers for it in results.get()]
            opened = await call("decrypt_batch", key, [ciphertext for _, _, ciphertext in done])
            for (row, decrypted, _), encrypted in zip(done, opened, strict=True):
                made += 2
                wrong += (decrypted != row) + (encrypted.plaintext != row)
        await call(close)
        print(json.dumps({"calls": made, "wrong": wrong}))

    close = "close" if kind == "Client" else "aclose"
    asyncio.run(parent())


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
