"""Text of every character, as hypothesis gives it by itself.

Its own default asks a million characters for their code first, which takes seconds.
"""

from hypothesis import strategies as st

CHARACTERS = st.characters(exclude_categories=["Cs"])
