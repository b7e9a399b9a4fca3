"""Shared presentation code: terminal output, HTML building blocks and the style of pictures."""
