"""Replay past outages on the rack, and test whether the checks and drills detect their causes."""
