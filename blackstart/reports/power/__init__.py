"""The power forecast of a site: in the terminal, as a picture, on pages, and in its file."""
