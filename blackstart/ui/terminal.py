"""The layout of results in a terminal: a column of labels, and text beside it."""

MOST = 5
"""How many items of one kind are printed without ``--all``."""
LABEL_WIDTH = 10
Line = tuple[str, str, str]
"""The label to search for, the text, the style."""
