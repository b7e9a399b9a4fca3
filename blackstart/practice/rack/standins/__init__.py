"""Stand-ins for software without a Debian package, tested against recorded answers."""
