"""Group losses by cause, and quote their evidence. Both guests and ``diagnosing`` need this.

- ``grouping`` decides which loss follows from which, so that one failure is one finding.
- ``logs`` reads a service's log, and chooses the line to quote. ``edits`` names edited files.
"""
