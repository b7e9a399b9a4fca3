"""The names of the invariants that reports single out; importing the invariants is slow."""

ADDRESSES_RETURN = "addresses-return"
CAME_BACK = "came-back"
FAILOVER = "failover"
REBOOT_COMMAND_WARNING = "reboot-command"
"""A passed judgement that reports show as a warning."""
