history_swallowed: true
