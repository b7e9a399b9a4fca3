"""Put back everything that a service, container or OOM fault has stopped.

``plan.py`` adds what goes down with the target to a plan, with one step of ``steps.py`` for each
service. ``status.py`` reads the progress of these steps, and ``roles.py`` keeps them from starting
a second primary. ``judge.py`` decides before the undo whether the services returned by themselves.
``stopped.py`` keeps Docker from starting what was stopped beforehand.
"""
