"""What a failure of the mains does to a site: its setup, histories on a virtual clock, windows."""
