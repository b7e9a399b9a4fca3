"""Run commands on hosts over ssh."""
