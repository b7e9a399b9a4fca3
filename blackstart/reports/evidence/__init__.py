"""Evidence packs: a drill's full record in one tamper-evident file, for auditors."""
