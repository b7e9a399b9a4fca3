"""Tests of the manual and its generated pages."""
