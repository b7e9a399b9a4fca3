"""An in-memory site for running drills on a virtual clock. They prove nothing about real hosts."""
