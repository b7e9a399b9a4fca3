"""Inventories, facts and fake drivers of sample sites."""
