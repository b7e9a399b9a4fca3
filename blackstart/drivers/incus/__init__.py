"""The Incus driver, which runs the ``incus`` command over ssh."""
