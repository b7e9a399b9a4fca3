"""Planned and measured outages: what goes down, in which order it returns, and when."""
