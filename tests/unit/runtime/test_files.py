"""Files are replaced whole or not at all, and a lock excludes other holders."""

import threading

import pytest

from blackstart.runtime.files import locked, replacing


def test_failed_write_keeps_the_old_content_and_leaves_no_file(tmp_path):
    path = tmp_path / "record"
    path.write_text("old")

    def write_half():
        with replacing(path) as file:
            file.write(b"ne")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        write_half()
    assert [(file.name, file.read_text()) for file in tmp_path.iterdir()] == [("record", "old")]


def test_simultaneous_writers_do_not_disturb_each_other(tmp_path):
    path = tmp_path / "record"
    with replacing(path) as first:
        first.write(b"first")
        with replacing(path) as second:
            second.write(b"second")
        assert path.read_text() == "second"
    assert path.read_text() == "first"


@pytest.mark.parametrize("name", ["lock", "."])
def test_lock_refuses_a_second_holder_until_it_is_released(tmp_path, name):
    path, busy = tmp_path / name, TimeoutError("busy")
    with locked(path), pytest.raises(TimeoutError, match="busy"), locked(path, busy, 0.1):
        pass
    with locked(path, busy) as descriptor:
        assert descriptor >= 0


def test_waiting_holder_gets_the_lock_after_the_first(tmp_path):
    order = []

    def wait():
        with locked(tmp_path / "lock", TimeoutError(), timeout_s=60):
            order.append("second")

    with locked(tmp_path / "lock"):
        thread = threading.Thread(target=wait)
        thread.start()
        thread.join(0.2)
        order.append("first")
    thread.join()
    assert order == ["first", "second"]
