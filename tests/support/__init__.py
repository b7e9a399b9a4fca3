"""Helpers that several test files share, in one package for each topic.

pytest rewrites the assertions in these modules. The marker below exempts only this file, so that
pytest does not warn when a plugin has imported the package first.

PYTEST_DONT_REWRITE
"""
