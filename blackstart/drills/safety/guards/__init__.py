"""The guards, grouped by topic. ``blackstart.drills.safety.guard`` defines their order."""
