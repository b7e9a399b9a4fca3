"""A real Chromium in real time, to which every host but this one is unknown."""

import json
import os
import shutil
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import pytest
lazy from selenium.common.exceptions import TimeoutException
lazy from selenium.webdriver.support.wait import WebDriverWait

from tests import programs

WAIT_S = 60.0
"""A busy machine needs some of it; a page that is well is there in a second."""
PHONE, SCREEN = (390, 844), (1280, 800)
FLAGS = (
    "--headless=new",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)


class Browser:
    """Opens pages, and knows what they asked for."""

    def __init__(self, profile: Path) -> None:
        """Start it. Skips the test where there is no Chromium."""
        webdriver = pytest.importorskip("selenium.webdriver")
        program, driver = shutil.which("chromium"), shutil.which("chromedriver")
        if program is None or driver is None:
            pytest.skip(programs.without("chromium", "chromedriver"))
        options = webdriver.ChromeOptions()
        options.binary_location = program
        as_root = ["--no-sandbox"] if hasattr(os, "geteuid") and os.geteuid() == 0 else []
        for flag in (*FLAGS, *as_root, f"--user-data-dir={profile}"):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"performance": "ALL"})
        self.driver = webdriver.Chrome(options=options, service=webdriver.ChromeService(driver))

    def open(self, address: str, size: tuple[int, int] = SCREEN) -> None:
        """Open a page in a window of this size, and forget what was asked for before."""
        width, height = size
        given = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", given)
        self.driver.get("about:blank")
        self.driver.get_log("performance")
        self.driver.get(address)

    def shows(self, text: str) -> None:
        """Wait until the page shows a text. Fails with what it shows instead."""
        try:
            WebDriverWait(self.driver, WAIT_S).until(lambda _: text in self.text())
        except TimeoutException:
            pytest.fail(f"{text!r} is not in what it shows: {self.text()[:500]!r}")

    def text(self) -> str:
        """What a person can read now."""
        return str(self.driver.execute_script("return document.documentElement.innerText"))

    def click(self, text: str) -> None:
        """Click the first link with this text."""
        self.driver.find_element("link text", text).click()

    def on_first_screen(self, selector: str) -> bool:
        """Whether the first such element is wholly visible without a scroll or a click."""
        script = """
            const box = document.querySelector(arguments[0]).getBoundingClientRect();
            return box.width > 0 && box.height > 0 && box.top >= 0 && box.bottom <= innerHeight
              && box.left >= 0 && box.right <= innerWidth"""
        return bool(self.driver.execute_script(script, selector))

    def asked(self) -> list[str]:
        """Addresses on any host that the page has asked for since it was opened."""
        events = (json.loads(line["message"]) for line in self.driver.get_log("performance"))
        sent = (it["message"] for it in events)
        urls = [
            str(it["params"]["request"]["url"])
            for it in sent
            if it["method"] == "Network.requestWillBeSent"
        ]
        return [url for url in urls if urlsplit(url).scheme in {"http", "https", "ws", "wss"}]

    def asked_elsewhere(self) -> list[str]:
        """Those on other hosts."""
        return [url for url in self.asked() if urlsplit(url).hostname != "127.0.0.1"]


@contextmanager
def served(folder: Path) -> Iterator[str]:
    """A web server for a folder; gives its address."""

    class Quiet(SimpleHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            """Nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=str(folder))) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
