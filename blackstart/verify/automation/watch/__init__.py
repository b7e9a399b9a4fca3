"""The nightly watch: run ``verify`` on a schedule, and notify only when the result changes.

The entry point is ``run.run_watch``, which ``blackstart watch run`` calls once each night.

- ``timing``, ``timer``: when runs are due, and the systemd units that start them.
- ``fingerprint``: each host's kernel, packages and /etc, and how they changed.
- ``reboots``: the poll that notices a reboot between two runs.
- ``twins``: which hosts need a twin tonight.
- ``schedules``: which scheduled drills would be refused.
- ``verifying``: the ``verify`` subprocess.
- ``compare``, ``report``: new and fixed findings, and the notification about them.
- ``state``: what is stored between runs, including undelivered notifications.
- ``server``: the status page over HTTP, for ``blackstart watch serve``.
"""
