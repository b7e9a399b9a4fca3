"""Let allure-pytest write the results of real drills for the report, without ``--alluredir``."""

import re
from functools import partial
from pathlib import Path

import allure_commons
import pytest
from allure_pytest.listener import AllureListener

from blackstart.reports.drill.allure_logger import MaskingFileLogger

_OPTION = "allure_report_dir"
_ALLURE_FILE = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-(result|container|attachment|globals)\b"


def write_allure_results(config: pytest.Config, directory: Path) -> None:
    """Replace the results in a directory, and keep its other files. Raises ``OSError``.

    A directory that ``--alluredir`` names gets them too, and keeps its earlier results.
    """
    if not hasattr(config.option, _OPTION):  # allure-pytest is disabled
        return
    users_directory = config.getoption(_OPTION)
    if users_directory and Path(users_directory).resolve() == directory.resolve():
        return
    plugins: list[object] = [MaskingFileLogger(directory)]
    for file in directory.iterdir():
        if re.match(_ALLURE_FILE, file.name):
            file.unlink(missing_ok=True)
    if not users_directory:
        setattr(config.option, _OPTION, str(directory))
        listener = AllureListener(config)
        config.pluginmanager.register(listener, "allure_listener")
        plugins.append(listener)
    for plugin in plugins:
        allure_commons.plugin_manager.register(plugin)
        config.add_cleanup(partial(allure_commons.plugin_manager.unregister, plugin))
