"""Boot images, and the import that replaces them.

A file is ``complete`` when both the importing process and the disk say so. The state has a single
writer: the process reports to a thread of the daemon, and dies with it. A set whose process was
stopped or killed stays incomplete until the next import replaces it.
"""

from __future__ import annotations

import json
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import IO

from .imagesync import MIB, ImageImportJob, load_parameters
from .layout import MaasPaths
from .store import FakeMaasDatabase, Record, State, allocate_id, find

STOP_LIMIT_S = 10.0
SOURCE = "http://images.maas.io/ephemeral-v3/stable/"
FILETYPES = ("boot-kernel", "boot-initrd", "squashfs")
LABEL = "stable"
EVENTS_KEPT = 1000
IMPORTER = (sys.executable, "-m", "standins.maas", "import")


class ImageImportRunner:
    """Runs imports of boot images, at most one at a time. Thread-safe.

    ``importer`` is the command of the importing process.
    """

    def __init__(
        self, store: FakeMaasDatabase, layout: MaasPaths, importer: Sequence[str] = IMPORTER
    ) -> None:
        self._store = store
        self._layout = layout
        self._importer = tuple(importer)
        self._lock = threading.Lock()
        self._process: subprocess.Popen[str] | None = None
        self._reader: threading.Thread | None = None

    @property
    def running(self) -> bool:
        """Whether an import is running, or its result is not in the state yet."""
        return self._reader is not None and self._reader.is_alive()

    def start(self) -> None:
        """Start an image import unless one is running; errors are logged as MAAS events."""
        with self._lock:
            if self.running:
                return
            _log("maas.import-images", f"Downloading image descriptions from {SOURCE}")
            self._add_event("DEBUG", "Started importing of boot images from 1 source(s).")
            try:
                job, version = self._prepare_job()
                self._spawn_importer(job, version)
            except (OSError, ValueError, TypeError) as error:
                self._log_failure(str(error))

    def stop(self) -> None:
        """End a running import, within 10 s."""
        with self._lock:
            process, reader = self._process, self._reader
            if process is not None and process.poll() is None:
                process.terminate()
            if reader is not None:
                reader.join(STOP_LIMIT_S)

    def close(self) -> None:
        """Stop a running import, because the daemon exits."""
        self.stop()

    def is_set_complete(self, resource: Record, version: str) -> bool:
        """Return whether every file of an image set is complete."""
        files = resource["sets"][version]["files"].values()
        return bool(files) and all(self.has_complete_file(file) for file in files)

    def has_complete_file(self, file: Record) -> bool:
        """Return whether a file of an image set exists and has the right size."""
        path = self._layout.images_directory / file["on_disk"]
        return bool(file["complete"]) and path.is_file() and path.stat().st_size == file["size"]

    def _prepare_job(self) -> tuple[ImageImportJob, str]:
        """Add new, incomplete image sets to the state, and return the import's job and version."""
        wanted = load_parameters(self._layout.image_sync_parameters_file)
        version = time.strftime("%Y%m%d.%H%M%S", time.gmtime())
        size = wanted.mib_each * MIB
        names: list[str] = []
        with self._store.transaction() as state:
            for resource in state["boot_resources"]:
                for old in [
                    name for name in resource["sets"] if not self.is_set_complete(resource, name)
                ]:
                    del resource["sets"][old]
                filetypes = FILETYPES[: max(0, wanted.resources - len(names))]
                if filetypes:
                    files = {
                        kind: _file_record(resource, version, kind, size) for kind in filetypes
                    }
                    resource["sets"][version] = {"label": LABEL, "files": files}
                    names += [file["on_disk"] for file in files.values()]
        self._remove_orphaned_files()
        return ImageImportJob(
            str(self._layout.images_directory), tuple(names), size, wanted
        ), version

    def _spawn_importer(self, job: ImageImportJob, version: str) -> None:
        process = subprocess.Popen(
            self._importer, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        _log("temporalio.workflow", f"Syncing {len(job.files)} resources from upstream")
        reader = threading.Thread(
            target=self._follow_importer, args=(process, version), daemon=True
        )
        self._process, self._reader = process, reader
        reader.start()
        # The reader reports a process that has already ended.
        if process.stdin is not None:
            with suppress(BrokenPipeError), process.stdin as stdin:
                stdin.write(job.to_json_line())

    def _follow_importer(self, process: subprocess.Popen[str], version: str) -> None:
        """Follow the importer process until it exits, and record its success or failure.

        There is no timeout here, because the process enforces its own.
        """
        done = self._read_reports(process.stdout, version) if process.stdout is not None else False
        code = process.wait()
        if done and code == 0:
            self._replace_old_sets(version)
            self._add_event("DEBUG", "Finished importing of boot images from 1 source(s).")
            _log("maas.import-images", "Finished importing boot images")
        else:
            how = f"signal {-code}" if code < 0 else f"exit code {code}"
            self._log_failure(f"the importing process ended by {how}")

    def _read_reports(self, reports: IO[str], version: str) -> bool:
        """Read the importer's reports, and return whether it reported the end of the import."""
        done = False
        with reports:
            for line in reports:
                said = json.loads(line)
                done = done or bool(said.get("done"))
                if "file" in said:
                    with self._store.transaction() as state:
                        _mark_file_complete(state, version, said["file"], said["sha256"])
        return done

    def _replace_old_sets(self, version: str) -> None:
        """Replace the older image sets with the complete new ones."""
        with self._store.transaction() as state:
            for resource in state["boot_resources"]:
                if version in resource["sets"] and self.is_set_complete(resource, version):
                    resource["sets"] = {version: resource["sets"][version]}
        self._remove_orphaned_files()

    def _remove_orphaned_files(self) -> None:
        """Remove every file that belongs to no set."""
        used = {
            file["on_disk"]
            for resource in self._store.snapshot()["boot_resources"]
            for held in resource["sets"].values()
            for file in held["files"].values()
        }
        self._layout.images_directory.mkdir(exist_ok=True)
        for path in self._layout.images_directory.iterdir():
            if path.name not in used:
                path.unlink()

    def _log_failure(self, why: str) -> None:
        self._add_event("ERROR", f"Failed to import images: {why}")
        _log("maas.import-images", f"Failed to import images: {why}")

    def _add_event(self, level: str, description: str) -> None:
        kind = "Region import error" if level == "ERROR" else "Region import info"
        with self._store.transaction() as state:
            _record_event(state, level, kind, description)


def _record_event(state: State, level: str, kind: str, description: str) -> None:
    """Append an event to MAAS' event log."""
    node = find(state, "nodes", kind="rack-controller") or {"system_id": "", "hostname": ""}
    event: Record = {
        "id": allocate_id(state, "events"),
        "username": "unknown",
        "node": node["system_id"],
        "hostname": node["hostname"],
        "level": level,
        "created": time.time(),
        "type": kind,
        "description": description,
    }
    state["events"] = [*state["events"], event][-EVENTS_KEPT:]


def _file_record(resource: Record, version: str, filetype: str, size: int) -> Record:
    name = f"{resource['id']}-{version}-{filetype}"
    return {"on_disk": name, "filetype": filetype, "sha256": "", "size": size, "complete": False}


def _mark_file_complete(state: State, version: str, name: str, sha256: str) -> None:
    for resource in state["boot_resources"]:
        for file in resource["sets"].get(version, {"files": {}})["files"].values():
            if file["on_disk"] == name:
                file.update(sha256=sha256, complete=True)


def _log(program: str, text: str) -> None:
    print(f"{program}: [info] {text}", flush=True)
