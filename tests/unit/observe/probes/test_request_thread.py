"""A blocking probe never times out in a queue of its own requests."""

import asyncio
import queue

import pytest

from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.request_thread import RequestThread

UP, DOWN = ProbeResult(True), ProbeResult(False, "refused")
LONG_S = 60


@pytest.fixture
def answers():
    return queue.Queue()


@pytest.fixture
def thread(answers):
    requests = RequestThread("test", lambda: answers.get(timeout=LONG_S))
    yield requests
    answers.put(DOWN)
    requests.close()


async def start_samples(thread, count):
    samples = []
    for _ in range(count):
        samples.append(asyncio.create_task(thread.sample(LONG_S)))
        await asyncio.sleep(0.01)
    return asyncio.gather(*samples)


async def test_samples_during_a_slow_request_share_its_success(thread, answers):
    samples = await start_samples(thread, 3)
    answers.put(UP)
    assert await samples == [UP] * 3


async def test_failure_counts_only_for_the_samples_that_were_due_when_it_was_sent(thread, answers):
    samples = await start_samples(thread, 3)
    answers.put(DOWN)
    answers.put(UP)
    assert await samples == [DOWN, UP, UP]


async def test_answer_after_the_timeout_is_no_success_of_a_later_sample(thread, answers):
    with pytest.raises(TimeoutError):
        await thread.sample(0.3)
    await asyncio.sleep(0.01)
    answers.put(UP)
    with pytest.raises(TimeoutError):
        await thread.sample(0.3)
