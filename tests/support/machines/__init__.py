"""Test machines with a real systemd."""
