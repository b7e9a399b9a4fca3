"""The program that reads a host's answers, databases and directories, on the host itself.

``observe.hoststate.reading.agent_runner`` sends these modules over the login's standard input, so nothing is
installed or written. They need Python 3.9 and only its standard library, and print counts and
digests as JSON.

- ``main`` runs the steps, each as ``jobs`` in child processes with a timeout.
- ``services`` finds what runs, with ``processes``, ``containers``, ``pods`` and ``mounts``.
- ``request_plan``: ``listeners`` and ``web_servers`` identify each listener and choose its
  requests, which ``web`` and ``protocols`` send. ``actions`` marks the paths that must get none.
  ``greetings`` identifies the servers that get only a greeting, which ``dialogues`` exchanges.
  ``dns_servers`` reads a DNS server's configuration, from which ``dns_questions`` takes names.
- ``data``: ``directories`` finds the directories in use, ``walk`` counts their files, ``disks``
  spares sleeping disks, and ``databases`` measures the database servers.
- ``clients`` repeats what the host and its containers do as clients: ``client_plan`` chooses from
  the ``client_targets``, ``client_names`` and ``client_network`` test them, and ``client_setup``
  reads what a repair needs to know.
- ``network_mounts`` checks the host's own network mounts.
"""
