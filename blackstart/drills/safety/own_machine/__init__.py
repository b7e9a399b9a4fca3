"""The part of the guard ``own-path`` for drills that affect the machine which runs blackstart.

``position`` finds that machine in the inventory, and the services that hold this process.
``hazards`` decides by a fault's plan whether blackstart would survive it. ``unattended`` decides
whether the second half of a reboot could run; ``drills.engine.own_reboot`` has both halves.
``abandoned`` closes such a drill if its second half has left no result.
"""
