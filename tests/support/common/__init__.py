"""General helpers: matchers, privileges, processes and nested pytest runs."""
