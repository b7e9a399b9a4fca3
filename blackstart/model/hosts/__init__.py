"""Facts about one Linux host and its next boot."""
