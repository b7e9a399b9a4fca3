"""The safety mechanisms of drills: journal, guards, site lock and dead-man timer."""
