"""The rack's command line asks its controller, which may be gone, or answer root alone."""

import asyncio
import gc
import socket
from pathlib import Path

import pytest
from aiohttp import web

from blackstart.practice.rack import client, record, status
from blackstart.practice.rack.errors import RackError
from blackstart.practice.rack.record import RunningRackRecord


@pytest.fixture
def at(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where the controller's socket would be."""
    path = tmp_path / "controller.sock"
    monkeypatch.setattr(client, "CONTROLLER_SOCKET", path)
    return path


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_rack_client_closes_its_socket_when_the_controller_does_not_respond(
    at: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Python tells of one that is left open at the end of a drill, as a warning of ours."""
    with socket.socket(socket.AF_UNIX) as ended:
        ended.bind(str(at))
    entry = RunningRackRecord("pve", "/clone", "/home", "ready", kvm=True)
    monkeypatch.setattr(record, "read", lambda: entry)
    now = status.read_status()
    gc.collect()
    assert "the rack's controller does not answer" in now.problem
    assert now.kvm, "the record says so, also to users whom the controller does not answer"


async def test_rack_client_returns_responses_and_raises_on_controller_errors(at: Path) -> None:
    async def machines(_: web.Request) -> web.Response:
        return web.json_response({"machines": {}})

    async def refuse(_: web.Request) -> web.Response:
        return web.json_response({"problem": "pve1 is off"}, status=409)

    app = web.Application()
    app.add_routes([web.get("/", machines), web.post("/save", refuse)])
    runner = web.AppRunner(app)
    await runner.setup()
    await web.UnixSite(runner, str(at)).start()
    try:
        assert await asyncio.to_thread(client.call, "GET", "/") == {"machines": {}}
        with pytest.raises(RackError, match=r"^pve1 is off$"):
            await asyncio.to_thread(client.call, "POST", "/save")
        with pytest.raises(RackError, match="the rack's controller: 404"):
            await asyncio.to_thread(client.call, "GET", "/nothing")
    finally:
        await runner.cleanup()
