"""Reports for users. They present recorded facts and add none.

- ``verify`` and ``drill/terminal``: the terminal output of ``verify`` and of drills.
- ``questions``: the rows with which each verdict begins; ``drill/questions`` has those of a drill.
- ``drill/``: also HTML and Allure. ``service_times`` shows the outage of each service.
- ``history/``: the status page. ``page_style`` has its CSS; ``ui.web`` has that of all pages, and
  ``ui.style`` the colours of charts.
- ``findings/``, ``evidence/``, ``boot_graph/``: the record of findings, evidence packs, and the
  output of ``graph``.
"""
