"""Forecast how long an operation takes each host and service down. This never changes a verdict.

Entry point: ``collect.calculate_expectation``, for ``verify``, ``graph``, ``rehearse`` and drills.

- ``read_boots``: read the hosts' journals into the records in ``past_boots``.
- ``journal_times``, ``drill_times``: extract each part's startup time from journals and drills.
- ``estimates``: choose the best data for each part. ``intervals`` has the statistics.
- ``timing``: add the times up along the boot graph. ``predict`` builds the forecast from that.
- ``services``: add a host's undeclared services, from its last observed reboot.
- ``critical_path``: find the longest chain of waits, and suggest changes that shorten it.
- ``scoring``: compare forecasts with what drills measured.
- ``model``, ``expectation``: the result records. ``report`` formats them.
"""
