"""Stored drills and forecasts for tests of reports."""
