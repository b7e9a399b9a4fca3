"""Group losses, and find the log lines and edited files that explain them."""
