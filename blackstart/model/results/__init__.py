"""Verdicts, findings, causes and fixes."""
