"""The table "what does each service survive?", derived from a site's stored drills.

The status page takes the drill results of its services from the same table.

- ``model`` has the records of the table.
- ``machines`` lists the services in a host's stored state, and ``changes`` finds their changes.
- ``affected`` decides which services a fault concerned, and ``outcomes`` what became of them.
- ``targets`` decides what counts against the fault's target, and ``failures`` adds the findings.
- ``collect`` selects the drills, ``cells`` combines their results, and ``page`` renders the table.
"""
