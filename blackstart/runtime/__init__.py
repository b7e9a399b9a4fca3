"""The running program and the computer that it runs on. Nothing here reads an inventory.

``directories``, ``shipped`` and ``installation`` locate the user's files and blackstart's own.
``invocation`` builds command lines, ``location`` runs them, and ``signals`` handles termination.
``processes`` starts a child, by a fork where that is safe.
``redaction`` removes secrets from the output, ``secret_forms`` recognises them, and ``echoes``
removes the settings that a program quotes.
``permissions`` keeps reports private to their owner.
"""
