"""An import of boot images is told by MAAS' own event log."""

from typing import Any

from blackstart.drivers.maas.driver import MaasDriver

BEGAN = "Started importing of boot images from 1 source(s)."


class Api:
    """Answers for the event log, and for nothing else."""

    def __init__(self, *descriptions: str) -> None:
        self.descriptions = descriptions

    def get(self, path: str, **parameters: object) -> Any:
        assert (path, parameters["op"]) == ("events/", "query")
        names = ("created", "level", "type", "hostname")
        return {
            "events": [
                {"id": number, "description": text, **dict.fromkeys(names, "x"), "username": ""}
                for number, text in enumerate(self.descriptions, start=40)
            ]
        }


def last_import(*descriptions: str) -> int:
    return MaasDriver(Api(*descriptions)).last_import_id()  # type: ignore[arg-type]


def test_the_newest_begin_of_an_import_counts() -> None:
    assert last_import(BEGAN, BEGAN, "Finished importing of boot images") == 41


def test_other_events_are_no_import() -> None:
    assert last_import() == 0
    assert last_import("Failed to import images: no route", "Finished importing", "Deployed") == 0
