"""Reports for users. They present recorded facts and add none."""
