"""Keep the import paths and names of released versions working."""
