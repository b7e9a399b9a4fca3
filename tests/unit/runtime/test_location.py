"""Tests of the environment in which a drill command runs."""

from blackstart.runtime.location import caller_environment


def test_drills_keep_a_secret_that_is_named_like_the_variables_of_sudo(monkeypatch):
    for name in ("SUDO_USER", "SUDO_COMMAND", "SUDO_PASSWORD"):
        monkeypatch.setenv(name, "value")
    names = caller_environment().keys()
    assert "SUDO_PASSWORD" in names
    assert names.isdisjoint({"SUDO_USER", "SUDO_COMMAND"})
