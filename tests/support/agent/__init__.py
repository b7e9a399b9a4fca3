"""Hosts and requests for the tests of the agent."""
