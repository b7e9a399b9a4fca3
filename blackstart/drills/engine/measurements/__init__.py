"""What a drill measures besides its probes. ``base`` has the hooks, and ``registry`` the list."""
