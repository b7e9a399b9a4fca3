"""Basic values: durations, versions, IP addresses, text, and facts that may be unknown."""
