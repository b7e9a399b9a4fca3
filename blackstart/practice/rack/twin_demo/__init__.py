"""The demo of ``verify --twin``: one small virtual machine that has a real boot loader.

``image`` builds its disk, ``host`` runs it, and ``tour`` breaks it and has the twin find that.
"""
