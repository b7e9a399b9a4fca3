"""Runners and cases for the shipped checks."""
