"""Turn two states of a host into differences, without I/O.

- ``compare`` calls the rules of each subject, and then those that span subjects:
  ``lost_needs`` withholds unsafe starts, and ``offline`` excuses losses during an internet cut.
- ``gaps`` lists what was not compared, and ``tolerances`` matches the ``tolerate:`` entries.
"""
