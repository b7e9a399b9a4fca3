"""Run blackstart unattended, and publish its results.

- ``watch/``: the nightly ``verify`` (``blackstart watch``).
- ``schedule``, ``schedule_result``: unattended drills (``blackstart schedule``).
- ``systemd``: the timers that start both.
- ``outlook``: whether the next run of a schedule would be refused.
- ``obstacles``: the refusals that stored results predict, without contacting any host.
- ``consent_expiry``: which consents end before one of the runs after that.
- ``notify``, ``message``: notifications through Apprise, and the heartbeat.
- ``overview``: the lines of ``blackstart status``.
- ``publish``: the status page, ``metrics`` for Prometheus, and ``home_assistant``.
"""
