"""Choose the services that a consent's ``units:`` allows a fault to break.

``collect.py`` reads what a host runs into the records of ``model.py``, with the parsers in
``processes.py`` and ``containers.py``. ``protected.py`` recognises the services that need to be
named, with the table in ``names.py``, and ``effects.py`` finds what goes down with a service.
``choice.py`` resolves names and ``all``, ``consent.py`` judges the targets of a fault, except those
that ``roles.py`` allows, and ``clients.py`` finds the services on which others depend.

``servers.py`` finds the service that answers at an address, with ``sockets.py`` and ``pods.py``.
"""
