"""Paste printed fixes on a real host, and reboot it (docs/development/cases.md)."""
