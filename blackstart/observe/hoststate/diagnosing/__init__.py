"""Turn differences into findings with causes and fixes.

- ``assessment`` makes one finding of each cause. ``verdict_rows`` assigns it to a row of the
  verdict, to which ``prior_failures``, ``resolver_losses``, ``onsets`` and ``down_services`` add.
- ``boot_causes`` has the rules that explain a loss after a boot. Larger ones have a module:
  ``lost_races``, ``stale_files``, ``guest_starts`` and ``lockout``. ``container_addresses``
  explains losses with or without a boot.
- ``update_causes`` assigns losses to updates, and recognises the owner's own changes.
- ``persistent_losses`` recognises the causes that no retry overcomes.
- ``predictions`` lists the checks that predict each cause, and ``check_matching`` applies them.
"""
