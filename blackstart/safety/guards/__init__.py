"""The guards, grouped by topic. ``blackstart.safety.guard`` defines their order."""
