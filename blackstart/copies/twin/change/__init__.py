"""Apply an owner's change to a twin, reboot it, and report what the change adds and breaks.

The entry point is ``trial.TwinChangeTrial``.

- The request and the checks: ``model``.
- Applying it: ``runs`` (a script in the twin, or a command here), ``downloads`` (packages, images).
- Isolating a command: ``sandbox`` starts ``launcher``, which uses ``mirror`` (files) and
  ``seccomp``. ``relay`` connects it to the twin and the ssh agent, and ``client_files`` lets it
  find the twin by name.
- Judging it: ``diagnosis`` (why a change failed), ``effects`` (what it changed).
- Output: ``findings``, and ``suites`` for ``--testinfra``.
"""
