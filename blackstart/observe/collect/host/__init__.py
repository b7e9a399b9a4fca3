"""Facts that a host reports about itself: one module per subject, with commands and parsers."""
