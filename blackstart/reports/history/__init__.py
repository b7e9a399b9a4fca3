"""The history and the current status of a site, from its stored drills and ``verify`` runs."""
