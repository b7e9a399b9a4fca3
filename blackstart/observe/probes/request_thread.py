"""Run a probe's blocking requests one at a time, without a queue."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from blackstart.observe.probes.base import ProbeResult


class RequestThread:
    """A thread for one probe. The samples that are due during a request share its success.

    In a queue, they would time out whenever a request takes longer than the probe's period.
    """

    def __init__(self, name: str, request: Callable[[], ProbeResult]) -> None:
        self._executor = ThreadPoolExecutor(1, thread_name_prefix=name)
        self._request = request
        self._latest: tuple[float, asyncio.Future[ProbeResult]] | None = None

    async def sample(self, timeout_s: float) -> ProbeResult:
        """Return the result for a sample. Raises ``TimeoutError``, or the request's error."""
        loop = asyncio.get_running_loop()
        due_at = loop.time()
        async with asyncio.timeout(timeout_s):
            while True:
                if self._latest is None or self._latest[1].done():
                    self._latest = loop.time(), loop.run_in_executor(self._executor, self._request)
                sent_at, pending = self._latest
                result = await asyncio.shield(pending)
                # The failure of an earlier request says nothing about this sample's time.
                if sent_at >= due_at or (result.ok and loop.time() - sent_at <= timeout_s):
                    return result

    def close(self) -> None:
        """Release the thread; a running request ends by its own timeout."""
        self._executor.shutdown(wait=False)
