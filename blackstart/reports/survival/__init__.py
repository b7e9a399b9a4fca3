"""The table "what does each service survive?", derived from a site's stored drills.

- ``model`` has the records of the table.
- ``machines`` lists the services in a host's stored state, and ``changes`` finds their changes.
- ``affected`` decides which services a fault concerned, and ``outcomes`` what became of them.
- ``collect`` selects the drills and combines their results, and ``page`` renders the table.
"""
