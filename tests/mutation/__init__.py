"""Mutation testing of the code that decides a verdict, consent or an undo: ``tox -e mutation``."""
