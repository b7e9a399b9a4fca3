"""The conditions of the moment that drills and ``verify --before`` share. Everything here is pure.

Each of ``running_work``, ``storage``, ``power``, ``locks`` and ``never_down`` returns its problems.
The guards in ``drills.safety.guards`` refuse a drill for these, and
``verify.verification.preconditions`` turns them into findings. ``dependents`` finds what depends on
the machines that go down.
"""
