"""Past outages as data: the changes behind each, the expected findings, and the drill."""
